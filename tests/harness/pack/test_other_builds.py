"""A replay costs one run, unless another build passes it."""

import json
import os
import zipfile
from pathlib import Path

import pytest
from msgspec.structs import replace

from checkers.history import ProgramEntry, read_header
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.cli.parser import main
from harness.fit.fit import SIMULATOR, plan_for
from harness.pack import asked_version
from harness.pack.other_builds import other_builds
from harness.pack.trial import Trial
from harness.pack.tries import Tries, conclusion, tries_needed
from harness.plan.campaign import campaign_from
from harness.run.programs.builds import sha256_of, version_of
from harness.run.programs.record import programs_on
from harness.run.records.versions import versions
from harness.search.known_bugs import nearby
from harness.search.known_bugs.nearby import seed_variants
from harness.subjects.subject import read_subject

ONE_CUT = {
    "name": "cut",
    "shows": "x",
    "cluster": {"nodes": 3},
    "workloads": [{"type": "gset", "rate": 5}],
    "faults": [{"fault": "kill", "nodes": [0], "start_s": 0.1}],
}


@pytest.fixture(scope="module")
def plan():
    return plan_for(campaign_from(ONE_CUT, source="cut"), 5, SIMULATOR, source="cut")


@pytest.fixture
def few_nearby_schedules(monkeypatch):
    """After its tries, a replay that passes runs nearby schedules.  These tests count only the tries."""
    monkeypatch.setattr(nearby, "OTHER_SEEDS", 1)
    monkeypatch.setattr(nearby, "SHIFTS_NS", ())
    monkeypatch.setattr(nearby, "STRETCHES", ())


def replayed(run, capsys):
    capsys.readouterr()
    code = main(["replay", str(run), "--json", "--store", "again"])
    printed = capsys.readouterr()
    return code, json.loads(printed.out), printed.err


def test_a_replay_prints_its_schedule_and_does_not_shrink(project, capsys):
    run = project.fail()
    assert "knhk pack store/restart/" in capsys.readouterr().out
    code, record, output = replayed(run, capsys)
    assert (code, record["smallest"]) == (1, None) and "tries" not in record
    assert "kill" in output and "duplicate-id:" in output and "knhk shrink again/" in output
    assert not list(Path("again").rglob("smallest"))
    assert '"repeated"' not in Path(record["run"], "history.jsonl").read_text()


def test_a_replay_with_another_trace_names_the_kernel_and_the_processor(project, capsys, monkeypatch):
    run, before = project.fail(), dict(versions())
    monkeypatch.setitem(versions(), "kernel", "Linux 9.9")
    monkeypatch.setitem(versions(), "processor", "abacus")
    assert "here and was" not in replayed(run, capsys)[2]
    (run / "trace-hash.txt").write_text("0" * 32)
    assert (
        f"the trace hash is not that of the stored run: kernel is Linux 9.9 here and was {before['kernel']},"
        f" processor is abacus here and was {before['processor']}"
    ) in " ".join(replayed(run, capsys)[2].split())


@pytest.mark.usefixtures("few_nearby_schedules")
def test_a_repaired_build_passes_all_tries(project, capsys):
    run = project.fail()
    project.edit("ids/counting.py", "next(self.ids)", "__import__('uuid').uuid4().hex")
    code, record, output = replayed(run, capsys)
    assert (code, record["tries"]) == (0, {"made": 3, "failed": 0, "other": 0, "unknown": 0})
    (build,) = record["other_builds"]
    assert build["before"]["sha256"][:12] in output and build["now"]["sha256"][:12] in output
    assert "may be chance" in output
    assert len(list(Path("again").glob("*/*Z-*"))) == 1


def test_an_edited_plan_of_a_packed_run_gets_one_run(project, capsys):
    assert main(["pack", str(project.fail()), "bug"]) == 0
    assert "the trace hash is that of the packed run" in replayed(Path("bug"), capsys)[2]
    plan = Path("bug/plan.json")
    plan.write_text(json.dumps(json.loads(plan.read_text()) | {"faults": []}))
    code, record, output = replayed(Path("bug"), capsys)
    assert code == 0 and "tries" not in record and "packed run" not in output


def test_a_build_that_only_passes_the_stored_seed_is_red(project, capsys):
    project.edit("ids/counting.py", "count()", "count()\n        print('drew', DRAWN)")
    project.edit("ids/counting.py", "class Ids", "DRAWN = __import__('random').getrandbits(40)\n\n\nclass Ids")
    run = project.fail()
    drawn = [int(line.split()[-1]) for line in (run / "log.txt").read_text().splitlines()]
    project.edit("ids/counting.py", "count()", f"count(DRAWN if DRAWN in {drawn} else 0)")
    code, record, _ = replayed(run, capsys)
    assert (code, record["validity"], record["tries"]["failed"]) == (1, "invalid", 3)
    assert read_header(Path(record["run"], "history.jsonl")).seed == record["seed"] != 0


def test_the_tries_give_each_node_the_part_of_each_other(plan):
    tried = [
        (variant.seed, variant.faults[0].fault.nodes, variant.operations[0].node)
        for _, variant in seed_variants(plan, 12)
    ]
    first = plan.operations[0].node
    expected = [(seed, (by,), (first + by) % 3) for seed in range(5, 10) for by in range(3)]
    assert tried == expected[1:13]


@pytest.mark.parametrize(
    ("tries", "before", "words"),
    [
        (Tries(12), Tries(12, 6), "probably fixed"),
        (Tries(12), Tries(12, 1), "proves little"),
        (Tries(2), Tries(12, 6), "proves little"),
        (Tries(12, unknown=12), Tries(12, 6), "proves nothing"),
        (Tries(12, other=1), Tries(12, 6), "fails in another way"),
    ],
)
def test_tries_prove_only_as_much_as_they_showed_with_the_faulty_build(tries, before, words):
    assert words in conclusion(tries, before)[-1]


@pytest.mark.parametrize(("failed", "needed"), [(0, 12), (1, 35), (2, 17), (3, 12), (12, 12)])
def test_a_rare_failure_needs_more_tries(failed, needed):
    assert tries_needed(Tries(12, failed)) == needed


@pytest.mark.usefixtures("few_nearby_schedules")
def test_a_repair_gets_the_tries_that_its_packed_failure_needs(project, capsys, monkeypatch):
    monkeypatch.setattr("harness.pack.folder.run_trial", lambda *_: Trial(tries=12, failed_tries=6))
    assert main(["pack", str(project.fail()), "bug"]) == 0
    project.edit("bug/subject/ids/counting.py", "next(self.ids)", "__import__('uuid').uuid4().hex")
    code, record, output = replayed(Path("bug"), capsys)
    assert (code, record["tries"]["made"]) == (0, 5) and "probably fixed" in output


def test_the_jars_of_a_class_path_are_programs_and_the_command_has_no_secret(plan, tmp_path):
    (tmp_path / "lib").mkdir()
    (tmp_path / "lib" / "Server.class").write_bytes(b"1")
    (tmp_path / "lib" / "raft-1.1.4.Final.jar").write_bytes(b"2")
    with zipfile.ZipFile(tmp_path / "lib" / "net.jar", "w") as jar:
        jar.writestr("META-INF/MANIFEST.MF", "Implementation-Version: 5.4\r\n")
    command = f"env A=1 true -cp {tmp_path}/lib:{tmp_path}/lib/* Server --password hunter2"
    (tmp_path / "adapter.py").write_text(f"def command(node):\n    return f'{command} {{node.data}}'")
    (tmp_path / "subject.toml").write_text('name = "raft"\nadapter = "adapter.py"\ntypes = ["gset"]')
    subject = read_subject(tmp_path / "subject.toml")
    before = programs_on("sim", plan, subject)
    versions = {program.name: program.version for program in before}
    assert versions == {"env": "", "true": "", "lib/": "", "net.jar": "5.4", "raft.jar": "1.1.4.Final"}
    assert before[0].command[-2:] == ("${password}", "RUN/node0/data")

    (tmp_path / "lib" / "raft-1.1.4.Final.jar").unlink()
    (tmp_path / "lib" / "raft-1.1.5.jar").write_bytes(b"3")
    (build,) = other_builds(before, programs_on("sim", plan, subject))
    assert (build.name, build.before.version, build.now.version) == ("raft.jar", "1.1.4.Final", "1.1.5")


def test_a_build_of_equal_size_and_time_has_its_own_hash_and_version(tmp_path):
    program, seen = tmp_path / "server", []
    for version in ("v1.2.3", "v1.2.4"):
        new = tmp_path / "new"
        new.write_bytes(b"\x7fELF\xe6path\tx.org/server\nmod\tx.org/server\t%b\th1:\n" % version.encode())
        os.utime(new, (1, 1))
        new.replace(program)
        assert version_of(program) == version
        seen.append(sha256_of(program))
    assert seen[0] != seen[1]


@pytest.mark.skipif(bool(why_not_isolated()), reason=str(why_not_isolated()))
@pytest.mark.parametrize(("script", "version"), [("echo server v2.1.0", "2.1.0"), ("echo 1.0 starts; sleep 600", "")])
@pytest.mark.linux("for namespaces")
def test_a_program_that_is_asked_for_its_version_writes_nothing_and_is_ended(tmp_path, monkeypatch, script, version):
    monkeypatch.setattr(asked_version, "TIMEOUT_S", 10 if version else 0.3)
    file = tmp_path / "server"
    file.write_text(f"#!/bin/sh\ntouch {tmp_path}/data 2>/dev/null\n{script}\n")
    file.chmod(0o755)
    program = ProgramEntry("server", sha256_of(file), file=str(file), on_path=True)
    assert asked_version.with_version(program).version == version
    assert list(tmp_path.iterdir()) == [file]
    assert asked_version.with_version(replace(program, sha256="of an earlier build")).version == ""
