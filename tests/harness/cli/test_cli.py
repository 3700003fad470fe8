"""The command line as a user meets it: what it prints, what it leaves, and one clear line for what is wrong."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from importlib import metadata
from pathlib import Path

import pytest

from faults.toxiproxy import install_command
from harness.backends.docker import doctor as docker_doctor
from harness.backends.local import doctor as local_doctor
from harness.backends.local import processes
from harness.backends.local.processes import OWNER, owner_mark
from harness.cli.parser import main
from harness.diagnose import doctor
from harness.plan.bundled import bundled
from harness.support import places
from harness.support.ending import end_as_interrupted
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID
from knhk_dev.launcher import Launcher
from tests.further_cases import nightly

ROOT = Path(__file__).resolve().parents[3]
HALVES = bundled()["halves"]
SHORT = 'name = "short"\nshows = "x"\nload.duration_s = 1\nworkloads = [{ type = "gset" }]\n'


@pytest.fixture(scope="module")
def kept(tmp_path_factory):
    """One run of halves under seed 7: (its directory, what was printed)."""
    store = tmp_path_factory.mktemp("store")
    done = subprocess.run(
        [sys.executable, "-m", "harness", "run", str(HALVES), "--seed", "7", "--store", str(store)],
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    assert done.returncode == EXIT_VALID, done.stderr
    assert done.stderr == "", "no progress in a pipe"
    return store / "halves" / "latest", done.stdout


def trace_hash(printed):
    return re.search(r"^trace hash: ([0-9a-f]{32})$", printed, re.M).group(1)


def verdict_part(printed):
    return [line for line in printed.splitlines() if line.startswith(("verdict", "  "))]


def test_a_run_prints_its_verdict_and_leaves_plan_history_and_verdict(kept):
    directory, printed = kept
    assert "halves seed 7: valid (as expected)" in printed
    assert sorted(path.name for path in directory.iterdir()) == [
        "history.jsonl",
        "latency.hlog",
        "plan.json",
        "verdict.json",
    ]
    assert json.loads((directory / "verdict.json").read_text())["validity"] == "valid"


def test_replaying_the_plan_gives_the_same_hash(kept, tmp_path, capsys):
    directory, printed = kept
    assert main(["replay", str(directory), "--store", str(tmp_path)]) == EXIT_VALID
    assert trace_hash(capsys.readouterr().out) == trace_hash(printed)


def test_checking_the_history_gives_the_same_verdict(kept, capsys):
    directory, printed = kept
    assert main(["check", str(directory)]) == EXIT_VALID
    assert verdict_part(capsys.readouterr().out) == verdict_part(printed)


def test_check_ends_as_run_does_where_the_campaign_expects_otherwise(kept, tmp_path, capsys):
    header, _, events = (kept[0] / "history.jsonl").read_text().partition("\n")
    claims = json.loads(header)
    claims["plan"]["expect"] = {"validity": "invalid", "anomalies": ["diverged"]}
    hopeful = tmp_path / "history.jsonl"
    hopeful.write_text(json.dumps(claims) + "\n" + events)
    assert main(["check", str(hopeful)]) == EXIT_INVALID
    assert "\nexpected invalid: diverged\n" in capsys.readouterr().out
    assert main(["check", str(hopeful), "--checker", "convergence"]) == EXIT_VALID
    assert "expected" not in capsys.readouterr().out
    claims["plan"]["expect"] = {"validity": "perhaps"}
    hopeful.write_text(json.dumps(claims) + "\n" + events)
    assert main(["check", str(hopeful)]) == EXIT_BAD_INPUT
    assert "header: plan: Invalid enum value 'perhaps'" in capsys.readouterr().err


def test_an_acknowledged_element_that_is_edited_out_is_named_with_its_nodes(kept, tmp_path, capsys):
    edited = tmp_path / "history.jsonl"
    lines = (kept[0] / "history.jsonl").read_text().splitlines()
    events = [json.loads(line) for line in lines]
    finals = {e["op"]: e["node"] for e in events if e["kind"] == "invoke" and e.get("final") and e["action"] == "read"}
    victim = next(e for e in events if e["kind"] == "complete" and e["op"] in finals and finals[e["op"]] == 2)
    element = victim["value"]["add"].pop(17)
    edited.write_text("\n".join(json.dumps(event) for event in events) + "\n")
    assert main(["check", str(edited)]) == EXIT_INVALID
    printed = capsys.readouterr().out
    assert f"lost-write: numbers: element {element}," in printed
    assert "final reads of node 2; nodes 0, 1, 3 have it\n" in printed


def test_a_torn_last_line_is_said_and_the_verdict_is_unknown(kept, tmp_path, capsys):
    torn = tmp_path / "history.jsonl"
    torn.write_bytes((kept[0] / "history.jsonl").read_bytes()[:-20])
    assert main(["check", str(torn)]) == EXIT_UNKNOWN
    printed = capsys.readouterr().out
    assert "is torn" in printed and 'no event of phase "done"' in printed


CAMPAIGN = """
name = "x"
shows = "y"
{cluster}
[[workloads]]
type = "gset"
{rest}
"""


@pytest.mark.parametrize(
    ("cluster", "rest", "says"),
    [
        ("[cluster]\nnods = 4", "", "cluster.nods: unknown key; did you mean"),
        ("[cluster]\nnodes = 'four'", "", "cluster.nodes: must be an integer, not a string"),
        ("[cluster]\nnodes = 0", "", "cluster.nodes: must be at least 1, not"),
        ("[cluster]\nnodes = 4\nfaulty = 5", "", "cluster.faulty: 5 of 4 nodes"),
        ("[cluster]\nnodes = 6\nfaulty = 2", "", "cluster.faulty: 2 of 6 nodes"),
        ("[cluster]\nfanout = 9", "", "cluster.fanout: 9 is not in 1 .. 3"),
        (
            "[cluster]\nstrategy = 'best'",
            "",
            'cluster.strategy: unknown value "best"; one of hybrid, nearest, random, region',
        ),
        ("[cluster]\nregions = ['a']", "", "cluster.regions: names 1 of 4 nodes"),
        ("[cluster]\nstrategy = 'region'", "", 'cluster.strategy: "region" needs regions'),
        ("[cluster]\nstrategy = 'nearest'\nfanout = 1", "", 'cluster.fanout: under "nearest" is at least 2'),
        ("[cluster]\nregions = ['eu', ' ', 'us', 'us']", "", "cluster.regions: names 3 of 4 nodes"),
        ("[cluster]\nframe_bytes_max = 100", "", "cluster.frame_bytes_max: must be at least 52000, not"),
        ("[cluster]\ngossip_interval_ms = inf", "", "cluster.gossip_interval_ms: must be at most 60000, not"),
        ("", f"object = '{'x' * 300}'", "workloads[0].object: is empty, or has more than 256 bytes"),
        ("[network]\nlatency_ms = -1.0", "", "network.latency_ms: must be at least 0, not"),
        ("[network]\nloss = 1.5", "", "network.loss: must be below 1, not"),
        ("[network]\nbetween = [{source='a', target='b', latency_ms=1.0}]", "", "network.between[0].source"),
        ("[load]\nduration_s = -3.0", "", "load.duration_s: must be at least 0.001, not"),
        ("[load]\nduration_s = nan", "", "load.duration_s: must be at least 0.001, not"),
        ("[load]\nduration_s = 1e-12", "", "load.duration_s: must be at least 0.001, not"),
        ("[load]\noperation_timeout_ms = 1e-12", "", "load.operation_timeout_ms: must be at least 1, not"),
        ("[load]\noperation_timeout_ms = nan", "", "load.operation_timeout_ms: must be at least 1, not"),
        ("", "rate = 0.0", "workloads[0].rate: must be above 0, not"),
        ("", "rate = inf", "workloads[0].rate: must be at most 100000, not"),
        (
            "",
            "object = 'a'\n[[workloads]]\ntype = 'list'",
            'workloads[1].type: unknown type "list"; one of ewflag, gcounter, gset, ',
        ),
        ("", "removes = 0.5", "workloads[0].removes: must be 0: a gset has no such operation"),
        ("", "nodes = [7]", "workloads[0].nodes: is [7]; name some of the correct nodes [0, 1, 2, 3]"),
        ("", "nodes = [1, 1]", "workloads[0].nodes: is [1, 1]; name some of the correct nodes"),
        (
            "core = [0, 1]",
            "[[faults]]\nfault='byzantine'\nstrategy='forge'\npick=1",
            "core: cannot be named if the seed draws the Byzantine nodes",
        ),
        (
            "[assumes]\nbyzantine_and_wiped_max = 2\n[cluster]\nroster = true",
            "[[faults]]\nfault='byzantine'\nstrategy='silent'\npick=2",
            'expect.validity: cannot be "valid" with the checker quorum: 2 nodes are Byzantine or wiped, more than f',
        ),
        (
            "[assumes]\nbyzantine_and_wiped_max = 2\n[cluster]\nroster = true",
            "[[faults]]\nfault='byzantine'\nstrategy='silent'\nnodes=[0]\n"
            "[[faults]]\nfault='kill'\ndisk='wipe'\nnodes=[1]",
            'expect.validity: cannot be "valid" with the checker quorum: 2 nodes',
        ),
        ("core = [9]", "", "core: is [9]; name some of the correct nodes [0, 1, 2, 3], each once"),
        ("core = [0, 0, 1]", "", "core: is [0, 0, 1]; name some of the correct nodes"),
        (
            "",
            "nodes = [3]\n[[faults]]\nfault='byzantine'\nstrategy='forge'\nnodes=[3]",
            "workloads[0].nodes: is [3]; name some of the correct nodes [0, 1, 2]",
        ),
        ("[cluster]\nobserve = ['resources', 'resources']", "", "cluster.observe: names each at most once"),
        ("", "[[faults]]\nfault='cut'\nshape='halfs'", 'faults[0].shape: unknown shape "halfs"; one of below-quorum, '),
        ("", "[[faults]]\nfault='cut'\nshape='halves'\nstart_s=-1.0", "faults[0].start_s: is not in 0 .. "),
        ("", "[[faults]]\nfault='cut'\nshape='halves'\nstart_s=99.0", "faults[0].start_s: begins after the load"),
        ("", "[[faults]]\nfault='cut'\nshape='halves'\nduration_s=-1.0", "faults[0].duration_s"),
        ("", f"[[faults]]\nfault='cut'\nshape='halves'\ntimes=1{'0' * 400}", "faults[0].times: must be at most"),
        ("", "[[faults]]\nfault='pause'\nnodes=[4]", "faults[0].nodes: no node 4; nodes are 0 to 3"),
        ("", "[[faults]]\nfault='kill'\nnodes=[0]\ndisk='melted'", 'faults[0].disk: unknown value "melted"'),
        ("[cluster]\nnodes = 1", "[[faults]]\nfault='disconnect'\nnodes=[0]", "faults: disconnect-0 disconnects"),
        ("", "[[faults]]\nfault='meteor'", 'faults[0].fault: unknown fault "meteor"; one of partition, cut, link, '),
        ("", "[[faults]]\nfault='byzantine'\nstrategy='lie'\nnodes=[0]", 'unknown strategy "lie"; one of'),
        (
            "",
            "[[faults]]\nfault='kill'\npick=2\ndisk='wipe'",
            "assumes.byzantine_and_wiped_max: the faults wipe 2 nodes",
        ),
        (
            "",
            "[expect]\nvalidity='invalid'\nanomalies=['vibes']",
            "expect.anomalies[0]: no check of this campaign finds",
        ),
        (
            "",
            "[expect]\nvalidity='invalid'\nanomalies=['over-quota']",
            "expect.anomalies[0]: no check of this campaign",
        ),
        ("", "[expect]\nvalidity='invalid'", "expect.anomalies: is empty"),
        ("", "[expect]\nanomalies=['diverged']", 'expect.anomalies: needs validity = "invalid"'),
        ("", "[requires]\ncapabilities=['cut', 'luck']", 'requires.capabilities[1]: unknown capability "luck"'),
        ("[cluster]\nprobe_misses = 1", "", "cluster.probe_misses: must be at least 2, not"),
        ("", "[[faults]]\nfault='byzantine'\nstrategy=[]\nnodes=[0]", "faults[0].strategy: names none"),
        (
            "",
            "[[faults]]\nfault='byzantine'\nstrategy=['forge', 'forge']\nnodes=[0]",
            "faults[0].strategy: names each at most once",
        ),
        ("", "[[faults]]\nfault='byzantine'\nstrategy=['forge', 'lie']\nnodes=[0]", 'unknown strategy "lie"; one of'),
        ("", "[[checks]]\nname='vibes'", 'checks[0].name: unknown checker "vibes"; one of acceptance'),
        ("", "[[checks]]\nname='set_full'\noptions={object='a'}", "checks[0].options"),
    ],
)
def test_a_bad_campaign_is_one_line_that_names_the_place(tmp_path, capsys, cluster, rest, says):
    path = tmp_path / "bad.toml"
    path.write_text(CAMPAIGN.format(cluster=cluster, rest=rest))
    assert main(["run", str(path), "--store", str(tmp_path / "store")]) == EXIT_BAD_INPUT
    output = capsys.readouterr()
    assert output.out == ""
    assert output.err.startswith("bad.toml: ") and says in output.err
    is_about_absent_key = says.startswith(("assumes.", "expect.validity"))
    assert output.err.startswith("bad.toml: line ") != is_about_absent_key
    assert output.err.count("\n") == 1 and "Traceback" not in output.err
    assert not (tmp_path / "store").exists(), "nothing is written half"


def test_a_name_that_no_directory_can_have_is_one_line(tmp_path, capsys):
    path = tmp_path / "bad.toml"
    path.write_text(CAMPAIGN.format(cluster="", rest="").replace('"x"', f'"{"x" * 300}"', 1))
    assert main(["run", str(path), "--store", str(tmp_path / "store")]) == EXIT_BAD_INPUT
    assert capsys.readouterr().err == "bad.toml: line 2: name: is empty, or has more than 200 bytes\n"


@pytest.mark.parametrize("command", ["replay", "check", "run"])
@pytest.mark.parametrize("content", [None, b"", b"{", b"\xff\xfe", b"[1, 2]", b'{"kind":"header"}\n', b"[[[[" * 4000])
def test_an_unreadable_file_is_one_line(tmp_path, capsys, command, content):
    path = tmp_path / "input"
    if content is not None:
        path.write_bytes(content)
    store = [] if command == "check" else ["--store", str(tmp_path / "store")]
    assert main([command, str(path), *store]) == EXIT_BAD_INPUT
    output = capsys.readouterr()
    assert "input" in output.err and output.err.count("\n") == 1 and "Traceback" not in output.err


def test_a_store_that_cannot_be_written_is_one_line(tmp_path, capsys):
    (tmp_path / "file").write_text("")
    assert main(["run", str(HALVES), "--store", str(tmp_path / "file")]) == EXIT_BAD_INPUT
    assert "the store cannot be written" in capsys.readouterr().err


@pytest.mark.parametrize(
    "arguments",
    [
        [],
        ["fly"],
        ["run"],
        ["run", str(HALVES), "--seed", "-1"],
        ["run", str(HALVES), "--seed", "many"],
        ["run", str(HALVES), "--backend", "moon"],
        ["sweep", "--seeds", "9-3"],
        ["sweep", str(HALVES), "--seeds", "x"],
        ["sweep", str(HALVES), "--jobs", "0"],
        ["mutants", "no-such-bug"],
        ["mutants", "--backend", "local", "accusation_believed", "no-such-bug"],
        ["bench", "no-such-bench"],
        ["check", str(HALVES.parent)],
    ],
    ids=" ".join,
)
def test_wrong_usage_is_told_and_exits_64(arguments, capsys):
    assert main(arguments) == EXIT_BAD_INPUT
    output = capsys.readouterr()
    assert output.err.strip() or output.out.strip()
    assert "Traceback" not in output.err


def test_a_sweep_tells_what_was_not_expected_and_keeps_it(tmp_path, capsys):
    campaign = tmp_path / "hopeful.toml"
    text = SHORT.replace("short", "hopeful")
    campaign.write_text(text + '\n[expect]\nvalidity = "invalid"\nanomalies = ["diverged"]\n')
    assert main(["sweep", str(campaign), "--seeds", "1-2", "--store", str(tmp_path / "s")]) == EXIT_INVALID
    printed = capsys.readouterr().out
    assert "hopeful: 2 seeds, 2 not as expected" in printed
    assert len([p for p in (tmp_path / "s" / "hopeful").iterdir() if not p.is_symlink()]) == 2


def test_a_capability_that_the_backend_lacks_is_a_skip_and_never_valid(tmp_path, capsys):
    campaign = tmp_path / "corrupt.toml"
    campaign.write_text(CAMPAIGN.format(cluster="", rest="[[faults]]\nfault='link'\ncorrupt=0.1"))
    assert main(["run", str(campaign), "--store", str(tmp_path / "s")]) == EXIT_UNKNOWN
    assert capsys.readouterr().out == "skipped: the sim backend has no corruption faults\n"
    assert main(["sweep", str(campaign), "--seeds", "0-1"]) == EXIT_UNKNOWN
    assert "skipped: the sim backend has no corruption faults" in capsys.readouterr().out
    (tmp_path / "short.toml").write_text(SHORT)
    assert main(["sweep", str(campaign), str(tmp_path / "short.toml"), "--seeds", "0-0"]) == EXIT_VALID
    assert "skipped: the sim backend has no corruption faults" in capsys.readouterr().out
    campaign.write_text(CAMPAIGN.format(cluster="", rest="[[faults]]\nfault='link'\ncorrupt=0.1\nrequired=false"))
    assert main(["run", str(campaign), "--store", str(tmp_path / "s")]) == EXIT_VALID
    assert "opportunistic fault link-0" in capsys.readouterr().out


def test_a_campaign_for_another_transport_is_skipped(tmp_path, capsys):
    assert main(["list", "--transport", "tcp", "--verbose"]) == EXIT_VALID
    printed = capsys.readouterr().out
    assert re.search(
        r"^power-cuts +needs more: the campaign needs transport quic \(tcp was asked for\)$", printed, re.M
    )
    short = tmp_path / "short.toml"
    short.write_text(SHORT + 'cluster.transports = ["quic", "tcp"]')
    assert main(["sweep", "power-cuts", str(short), "--seeds", "0", "--transport", "tcp"]) == EXIT_VALID
    printed = capsys.readouterr().out
    assert "power-cuts: skipped" in printed and "short: 1 seeds, 0 not as expected" in printed


HARMLESS = '"""A bug that is none."""\n\nSHOWS = "campaign short.toml"\n\n\ndef plant():\n    pass\n'


PLANTED = Path(__file__).parents[2] / "planted_bugs"


@pytest.fixture
def launcher(tmp_path):
    """A directory of planted bugs with none in it yet, and with the campaign short.toml."""
    (tmp_path / "campaigns").mkdir()
    (tmp_path / "campaigns/short.toml").write_text(SHORT)
    text = (PLANTED / "launch.py").read_text()
    (tmp_path / "launch.py").write_text(text.replace("HERE.parent.parent", f"Path({str(PLANTED.parent.parent)!r})"))
    return tmp_path


STALE = """\"\"\"A bug whose code was changed under it.\"\"\"

SHOWS = "{shows}"


def plant():
    from knhk_mesh.ledger.replica import Replica
    from knhk_mesh.crdt.gset import GSet

    Replica.merge = lambda self, now: None
    GSet.join = lambda self: None
"""


@pytest.mark.parametrize(
    "shows", ["campaign short.toml", "property tests/knhk_mesh/ledger/test_commit_log.py -k waits_for_its_past"]
)
def test_a_bug_that_only_makes_the_code_raise_is_stale_and_not_caught(shows, launcher, capsys):
    (launcher / "stale.py").write_text(STALE.format(shows=shows))
    command = ["mutants", "--bugs", str(launcher), "--seeds", "1", "--false-alarm-seeds", "0", "stale"]
    assert main(command) == EXIT_INVALID
    printed = " ".join(capsys.readouterr().out.split())
    assert "it has gone stale" in printed and "TypeError" in printed and "0 of 1 planted bugs caught" in printed


def test_a_bug_that_names_its_anomaly_is_not_caught_by_another(launcher, capsys):
    bug = STALE.format(shows="campaign short.toml")
    (launcher / "crash.py").write_text(f'{bug}\nFINDS = "crashes/node-crashed"\n')
    (launcher / "forgery.py").write_text(f'{bug}\nFINDS = "acceptance/forgery-accepted"\n')
    command = ["mutants", "--bugs", str(launcher), "--seeds", "1", "--false-alarm-seeds", "0", "--json"]
    assert main(command) == EXIT_INVALID
    crash, forgery = json.loads(capsys.readouterr().out)["bugs"]
    assert crash["caught_by"] and not forgery["caught_by"]
    assert "acceptance/forgery-accepted" in forgery["trouble"]


def _running(mark):
    """Processes that name `mark` on their command line."""
    found = []
    for entry in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            found += [entry.parent.name] if mark.encode() in entry.read_bytes() else []
    return found


@pytest.mark.skipif(not Path("/proc/self/cmdline").exists(), reason="without /proc nobody can tell who is left")
@pytest.mark.parametrize(
    ("number", "ignoring"),
    [
        (signal.SIGINT, False),
        (signal.SIGTERM, True),
        (signal.SIGKILL, False),
    ],
)
def test_mutants_that_are_interrupted_leave_nobody_behind(number, ignoring, launcher):
    """A job that a script has in the background ignores SIGINT, and so does all that it starts."""
    (launcher / "harmless.py").write_text(HARMLESS.replace("short.toml", "halves.toml"))
    command = [sys.executable, "-m", "harness", "mutants", "--bugs", str(launcher), "--jobs", "2"]
    before = signal.signal(signal.SIGINT, signal.SIG_IGN if ignoring else signal.default_int_handler)
    process = subprocess.Popen(command, cwd=PLANTED.parent.parent, stderr=subprocess.DEVNULL)
    signal.signal(signal.SIGINT, before)
    try:
        until = time.monotonic() + 20
        while len(_running(str(launcher / "launch.py"))) < 1 and time.monotonic() < until:
            time.sleep(0.1)
        time.sleep(2)
        process.send_signal(number)
        assert process.wait(30) == (-number if number == signal.SIGKILL else 130)
        until = time.monotonic() + (20 if number == signal.SIGKILL else 0)  # then they have to find out by themselves
        while _running(str(launcher)) and time.monotonic() < until:
            time.sleep(0.1)
        assert _running(str(launcher)) == []
    finally:
        process.kill()
        process.wait()
        for left in _running(str(launcher)):
            os.kill(int(left), signal.SIGKILL)


@pytest.mark.linux("to mark its processes")
def test_clean_finds_what_mutants_has_started(tmp_path):
    (tmp_path / "launch.py").write_text(f"import os; print(os.environ[{OWNER!r}])")
    assert Launcher(tmp_path).run("nothing", []).stdout.strip() == owner_mark()


SHORT_HALVES = """
name = "halves"
shows = "x"
cluster.nodes = 2
load.duration_s = 4
workloads = [{ type = "gset", rate = 4 }]
faults = [{ fault = "cut", shape = "halves", start_s = 0.5 }]
"""


def test_mutants_names_what_catches_a_bug_and_what_escapes(launcher, capsys):
    tmp_path = launcher
    shutil.copy(PLANTED / "never_dialled_again.py", tmp_path)
    (tmp_path / "campaigns/halves.toml").write_text(SHORT_HALVES)
    (tmp_path / "harmless.py").write_text(HARMLESS)
    command = ["mutants", "--bugs", str(tmp_path), "--seeds", "1", "--false-alarm-seeds", "1"]
    assert main([*command, "never_dialled_again"]) == EXIT_VALID
    assert "1 of 1 planted bugs caught" in capsys.readouterr().out
    command[-1] = "0"
    assert main([*command, "never_dialled_again", "--campaign", str(tmp_path / "campaigns/short.toml")]) == EXIT_INVALID
    assert "campaign short.toml" in capsys.readouterr().out
    (tmp_path / "slow.py").write_text(HARMLESS.replace('SHOWS = "campaign ', 'SHOWS_LOCAL = "'))
    assert main([*command, "harmless", "slow"]) == EXIT_INVALID
    printed = capsys.readouterr().out
    assert "NOT CAUGHT" in printed and "0 of 1 planted bugs caught" in printed
    assert "they show only on real nodes (--backend local): slow" in printed


def test_mutants_counts_the_audit_only_for_a_bug_that_names_it(launcher, capsys):
    source = (PLANTED / "no_pull_back.py").read_text().replace("opening-partition", "short")
    (launcher / "named.py").write_text(source)
    (launcher / "unnamed.py").write_text(source.replace("FINDS", "UNUSED"))
    assert main(["mutants", "--bugs", str(launcher), "--seeds", "2", "--false-alarm-seeds", "0"]) == EXIT_INVALID
    printed = " ".join(capsys.readouterr().out.split())
    assert "1 of 2 planted bugs caught" in printed and "only the audit finds it" in printed


SHORT_POWER_CUT = SHORT + 'faults = [{ fault = "kill", nodes = [0, 1, 2, 3], disk = "lose-unsynced", start_s = 0.8 }]'
ONLY_WITH_SEED_1 = """\"\"\"A disk that never syncs, in the run of seed 1.\"\"\"

SHOWS = "campaign power-cuts.toml"
SEED = {last}


def plant():
    from harness.backends.simulator.disk import Disk
    from harness.run.runner import Runner

    synced, begin = Disk.synced, Runner.__init__

    def begin_by_seed(self, plan, *arguments, **options):
        Disk.synced = (lambda self, mark: None) if plan.seed == 1 else synced
        begin(self, plan, *arguments, **options)

    Runner.__init__ = begin_by_seed
"""


@pytest.mark.parametrize(("last", "seeds", "advice"), [(1, 1, False), (0, 2, True), *nightly((9, 2, True))])
def test_mutants_tries_the_seed_that_found_a_bug_last_and_then_the_others(launcher, capsys, last, seeds, advice):
    (launcher / "a.py").write_text(ONLY_WITH_SEED_1.format(last=last))
    (launcher / "campaigns/power-cuts.toml").write_text(SHORT_POWER_CUT)
    assert main(["mutants", "a", "--bugs", str(launcher), "--false-alarm-seeds", "0"]) == EXIT_VALID
    printed = capsys.readouterr().out
    assert re.search(rf"campaign power-cuts.toml +{seeds}$", printed, re.M)
    assert ("write SEED = 1 in a.py" in printed) == advice
    assert "the unchanged mesh was not run" in printed and "no false alarm" not in printed


def test_a_wrong_seed_of_a_planted_bug_gets_one_line(launcher, capsys):
    (launcher / "a.py").write_text(ONLY_WITH_SEED_1.format(last='"7"'))
    assert main(["mutants", "--bugs", str(launcher)]) == EXIT_BAD_INPUT
    assert capsys.readouterr().err == "a.py: SEED: is a whole number, at least 0\n"


def test_false_alarms_are_named_although_campaigns_share_a_process(launcher, capsys):
    wrong = SHORT + 'expect = { validity = "invalid", anomalies = ["lost-write"] }'
    for name, text in {"a": SHORT, "b": "unreadable", "c": wrong}.items():
        (launcher / f"campaigns/{name}.toml").write_text(text)
        (launcher / f"{name}.py").write_text(f'"""None."""\nSHOWS = "campaign {name}.toml"\nplant = dict')
    assert main(["mutants", "a", "b", "c", "--bugs", str(launcher), "--seeds", "1", "--false-alarm-seeds", "1"]) == 1
    alarms = re.findall("^false alarm on the unchanged mesh: (.*?):", capsys.readouterr().out, re.M)
    assert alarms == ["b.toml", "c.toml seed 0"]


@pytest.mark.parametrize("field", ["name", "shows"])
def test_a_campaign_says_who_it_is_and_what_it_shows(field, tmp_path, capsys):
    path = tmp_path / "bad.toml"
    path.write_text(CAMPAIGN.format(cluster="", rest="").replace(f'{field} = "', f'{field} = " "  # "'))
    assert main(["run", str(path), "--store", str(tmp_path / "store")]) == EXIT_BAD_INPUT
    line = {"name": 2, "shows": 3}[field]
    assert capsys.readouterr().err.startswith(f"bad.toml: line {line}: {field}: is empty")


def test_a_bug_that_shows_on_real_nodes_alone_is_not_hunted_in_the_simulator(launcher, capsys):
    (launcher / "slow.py").write_text(HARMLESS.replace('SHOWS = "campaign ', 'SHOWS_LOCAL = "'))
    assert main(["mutants", "--bugs", str(launcher), "slow"]) == EXIT_BAD_INPUT
    assert "--backend local" in capsys.readouterr().err


def test_an_installed_harness_says_that_mutants_needs_a_checkout(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(places, "ROOT", tmp_path)
    assert main(["mutants"]) == EXIT_BAD_INPUT
    assert "needs a checkout" in capsys.readouterr().err
    monkeypatch.undo()
    assert main(["mutants", "--bugs", str(tmp_path)]) == EXIT_BAD_INPUT
    assert "holds no planted bugs" in capsys.readouterr().err


def test_the_version_is_the_packages(capsys):
    assert main(["--version"]) == EXIT_VALID
    assert capsys.readouterr().out == f"knhk {metadata.version('knhk-harness')}\n"


@pytest.mark.parametrize(
    ("words", "completed"), [("run halv", ["halves"]), ("sweep kills power", ["power-cuts"]), ("doc", ["doctor"])]
)
def test_bash_completes_commands_and_campaigns(capsys, words, completed):
    assert main(["completion", "bash"]) == EXIT_VALID
    typed = f"COMP_WORDS=(./knhk {words}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))"
    ask = f'{typed}; _shtab_knhk ./knhk "${{COMP_WORDS[-1]}}"; printf "%s\\n" "${{COMPREPLY[@]}}"'
    done = subprocess.run(
        ["bash", "-c", f"{capsys.readouterr().out}\n{ask}"], capture_output=True, text=True, timeout=10
    )
    assert done.stdout.split() == completed, done.stderr


def test_zsh_gets_the_same_names(capsys):
    assert main(["completion", "zsh"]) == EXIT_VALID
    printed = capsys.readouterr().out
    assert "compdef _shtab_knhk -N knhk" in printed and f"compadd -- {' '.join(bundled())};" in printed


def test_an_installed_harness_recommends_nothing_of_a_checkout(tmp_path, monkeypatch):
    monkeypatch.setattr(places, "ROOT", tmp_path)
    monkeypatch.setattr(doctor, "PACKAGES", ("no_such_package",))
    monkeypatch.setattr(doctor, "_time", doctor._packages)
    monkeypatch.setattr(local_doctor, "_relay", doctor._python)
    monkeypatch.setattr(docker_doctor, "_docker", lambda: iter(()))
    found = list(doctor.examine())
    assert not [finding for finding in found if "install-compose" in finding.remedy]
    assert not [finding for finding in found if "make" in finding.remedy]
    script, target = install_command(tmp_path / "faults").split()
    assert script == f"{tmp_path}/faults/install-toxiproxy" and Path(target).parent == Path(sys.executable).parent


def test_local_processes_without_proc_are_a_reason_and_no_crash(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(processes, "PROC", tmp_path / "none")
    assert main(["run", "halves", "--backend", "local", "--store", str(tmp_path)]) == EXIT_UNKNOWN
    assert "skipped: the local backend lacks local processes (it needs Linux" in capsys.readouterr().out


def test_the_clean_up_after_a_signal_continues_if_the_signal_comes_again():
    former = signal.getsignal(signal.SIGTERM), signal.getsignal(signal.SIGHUP)
    try:
        end_as_interrupted()
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(signal.SIGTERM)
    finally:
        signal.signal(signal.SIGTERM, former[0])
        signal.signal(signal.SIGHUP, former[1])
