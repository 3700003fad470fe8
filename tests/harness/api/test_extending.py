"""A user's workload, checker and fault, in every command."""

import asyncio
import re
import subprocess
import sys
from pathlib import Path

import pytest

import knhk
from checkers.compose import check
from checkers.history import read_history
from harness.cli.parser import main
from harness.support.places import ROOT

MANUAL = (ROOT / "docs/guides/extending.md").read_text()
IDS = ROOT / "docs/examples/unique-ids"
ECHO = """
import knhk

def operations(shares, random, values):
    yield from (("put", {"a": [value, None]}) for value in values)

ECHO = knhk.Workload(type="echo", operations=operations, reads=["get"], final_reads=["get"])

class Node:
    def __init__(self, config, records): self.value = "hello"
    def submit(self, now, request):
        if request.action == "spoil":
            self.value = request.client
        if request.action == "put":
            request.value["seen"] = True
        yield knhk.node.Answer(request, request.value or self.value)
    start = receive = timer = persisted = lambda *_: None
"""


def mine(limit):
    Path("my_code.py").write_text("\n".join(re.findall(r"```python\n(.*?)```", MANUAL, re.S)))
    campaign = re.search(r"```toml\n(.*?)```", MANUAL, re.S)[1].replace("500", str(limit))
    Path("mine.toml").write_text(f"load.duration_s = 2.5\n{campaign}")


@pytest.fixture
def echo():
    Path("echo.py").write_text(ECHO)
    Path("echo.toml").write_text('name = "echo"\npython = "echo:Node"\ntypes = ["echo:ECHO"]\n')
    return "echo.toml"


def test_the_example_is_short_and_finds_and_shrinks_its_bug(capsys):
    source = (IDS / "unique_ids.py").read_text()
    assert source.count("\n") <= 60 and re.findall(r"(?m)^(?:import|from) (\S+)", source) == ["knhk"]
    assert knhk.run("power-cuts", subject=IDS / "subject.toml").as_expected
    small = knhk.shrink(knhk.run("power-cuts", subject=IDS / "hasty.toml"))
    assert (len(small.plan.operations), len(small.plan.faults)) == (2, 1)
    assert main(["show", str(small.path)]) == main(["keep"]) == main(["report"]) == 0
    assert "generate on ids0" in capsys.readouterr().out
    for subject, code in (("hasty.toml", 1), ("subject.toml", 0)):
        assert pytest.main(["-p", "knhk_pytest", "--capture=sys", "corpus", f"--knhk-subject={IDS / subject}"]) == code


def test_the_manual_runs_on_the_pool_and_on_dask(capsys):
    mine(500)
    assert main(["sweep", "mine.toml", "--seeds", "0-1", "--jobs", "2"]) == 0
    assert "faults that took effect: kill, my_code:RollingRestart" in capsys.readouterr().out
    sys.path.remove(str(Path.cwd()))
    with pytest.importorskip("distributed").LocalCluster(n_workers=1, dashboard_address="127.0.0.1:0") as cluster:
        assert main(["sweep", "mine.toml", "--for", "0.1s", "--dask", cluster.scheduler_address]) == 0


def test_looking_at_a_run_imports_nothing_and_judging_it_needs_leave(capsys):
    mine(1)
    result = knhk.run("mine.toml")
    assert knhk.replay(result).trace_hash == result.trace_hash
    assert len(knhk.shrink(result).plan.operations) == 2
    run = str(result.path)
    del sys.modules["my_code"]
    assert (main(["show", run]), main(["report"]), main(["check", run])) == (0, 0, 2)
    assert "my_code" not in sys.modules and "large-read" in capsys.readouterr().out
    assert "large-read" in Path("store/report/index.html").read_text()
    assert main(["check", run, "--import"]) == 1
    Path("pyproject.toml").write_text('[tool.knhk]\nmodules = ["my_code"]\n')
    assert main(["check", run]) == 1


@pytest.mark.parametrize("backend", ["sim", "local"])
def test_any_json_value_is_recorded_whole(echo, backend):
    with knhk.Cluster(nodes=1, subject=echo, backend=backend) as cluster:
        assert cluster[0].invoke("get") == cluster[0].invoke("status") == "hello"
        assert cluster[0].invoke("put", {"a": [1.5]}) == {"a": [1.5], "seen": True}
    evidence = knhk.Evidence(read_history(cluster.result.path / "history.jsonl"))
    assert {op.result for op in evidence.ops("get")} == {"hello"} and next(evidence.ops("put")).value == {"a": [1.5]}
    assert all(op.action != "digest" for op in evidence.operations)


def run_with(subject, fault=None, checker=None):
    faults, checks = [{"fault": fault}] * bool(fault), [{"name": checker}] * bool(checker)
    campaign = knhk.campaign(
        "x", load={"duration_s": 1}, workloads=[{"type": "echo:ECHO"}], faults=faults, checks=checks
    )
    return knhk.run(campaign, subject=subject).verdict


def test_without_a_digest_convergence_is_equal_reads(echo):
    class Spoil(knhk.Fault):
        async def start(self, nemesis):
            nemesis.state["value"] = await nemesis.invoke(1, "spoil")

        async def stop(self, nemesis):
            return nemesis.state["value"] != "hello"

    assert run_with(echo).validity == "valid"
    (found,) = [result for result in run_with(echo, Spoil).results if result.validity != "valid"]
    assert 'nodes 0, 2, 3 have "hello"; node 1 has "nemesis/' in found.anomalies[0].message


def test_a_fault_can_send_requests_that_wait_at_a_paused_node():
    class Waiting(knhk.Fault):
        async def start(self, nemesis):
            pause = await nemesis.inject("pause", nodes=[0])
            add = nemesis.send(0, "add", 77, object="set")
            read = nemesis.send(0, "read", object="set")
            await nemesis.sleep(0.1)
            await nemesis.lift(pause)
            await add
            results.append(77 in await read)

            await nemesis.inject("kill", nodes=[1])
            nemesis.send(1, "add", 78, object="set")  # nobody awaits this failure
            with pytest.raises(knhk.OperationFailed):
                await nemesis.send(1, "read", object="set")

    results = []
    workloads = [{"type": "gset", "object": "set", "objects": 1}]
    run = knhk.run(knhk.campaign("x", load={"duration_s": 1}, workloads=workloads, faults=[{"fault": Waiting}]))
    assert run.verdict.validity == "valid"
    assert results == [True]
    add, read, *refused = (op for op in run.evidence.operations if op.process.startswith("nemesis/"))
    assert add.start_ns == read.start_ns < add.end_ns - 100_000_000
    assert [op.outcome for op in refused] == ["fail", "fail"]


async def endless(nemesis):
    while True:
        await nemesis.sleep(1)


@pytest.mark.parametrize(
    ("step", "note"),
    [
        (lambda nemesis: nemesis.sleep(0), "no visible effect"),
        (lambda nemesis: 1 / 0, "ZeroDivisionError: division by zero (test_extending.py:"),
        (lambda nemesis: nemesis.inject("link", corrupt=0.1), "no corruption faults"),
        (lambda nemesis: nemesis.sleep(1) and nemesis.inject("pause", pick=1), "sleep was called without await"),
        (endless, "does not return"),
        (lambda nemesis: asyncio.sleep(1), "wait with nemesis.sleep"),
    ],
)
def test_a_fault_without_proof_is_unknown(echo, step, note):
    class Wrong(knhk.Fault):
        async def start(self, nemesis):
            await step(nemesis)

    verdict = run_with(echo, Wrong)
    assert verdict.validity == "unknown" and note in str(verdict)


@pytest.mark.parametrize(
    "checker", [lambda _: False, lambda _: None, lambda _: ["bad"], lambda evidence: evidence.ops(outcome="OK")]
)
def test_a_wrong_checker_is_unknown(echo, checker):
    assert run_with(echo, checker=checker).validity == "unknown"


@pytest.mark.parametrize(
    ("right", "wrong", "message"),
    [
        ("PAIRS", "pairs", "workloads[0].type: my_code:pairs is no knhk.Workload"),
        ("my_code:small", "gone:small", "No module named 'gone'"),
        ("limit", "limt", "checks[0].options.limt: unknown key"),
        ("0.2", '"x"', "faults[0].down_s: must be a number"),
    ],
)
def test_a_wrong_name_or_field_is_one_line(right, wrong, message):
    mine(1)
    Path("mine.toml").write_text(Path("mine.toml").read_text().replace(right, wrong))
    with pytest.raises(knhk.BadInput, match=re.escape(message)):
        knhk.run("mine.toml")


@pytest.mark.parametrize(("change", "validity"), [("", "valid"), ("Node.timer = lambda *_: None", "invalid")])
def test_a_subject_gets_only_what_it_takes(change, validity):
    main(["init"])
    for name, text in (("subject.toml", "takes = []"), ("my_mesh.py", change)):
        Path(name).write_text(f"{Path(name).read_text()}\n{text}\n")
    result = knhk.run("baseline")
    assert result.verdict.validity == check(result.history, names=["convergence"]).validity == validity
    operations = [op.invoke for op in result.evidence.operations]
    assert len({op.object for op in operations}) == 1
    assert all(op.request is None and len(str(op.value)) <= 40 for op in operations)


def test_a_history_needs_nothing_of_a_mesh():
    Path("h.jsonl").write_text(
        '{"kind":"header","campaign":"x","seed":0,"backend":"x","nodes":[{"index":0,"agent":""}]}\n'
        '{"kind":"invoke","op":0,"process":"p","node":0,"t":0,"intended":0,"object":"o","action":"read"}\n'
        '{"kind":"complete","op":0,"t":1,"outcome":"ok","value":"hello"}\n{"kind":"phase","phase":"done","t":2}\n'
    )
    mine(1)
    assert main(["check", "h.jsonl", "--checker", "my_code:small_reads"]) == 0


def test_the_import_is_light_and_names_a_module_that_hides_ours():
    code = "from knhk import *; import sys; print({'docker', 'aioquic', 'opentelemetry', 'numpy'} & {*sys.modules})"
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "set()\n"
    Path("checkers.py").touch()
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)
    assert "checkers.py hides it" in done.stderr.splitlines()[-1]
    assert all(f"`{name}" in (ROOT / "docs/reference/api.md").read_text() for name in knhk.__all__)


def test_a_fault_that_cannot_stop_is_unknown_even_if_it_is_not_required(echo):
    class Stuck(knhk.Fault):
        async def start(self, nemesis):
            return 1

        async def stop(self, nemesis):
            raise KeyError("gone")

    with pytest.raises(knhk.CheckFailed, match="KeyError: 'gone'"), knhk.Cluster(subject=echo) as cluster:
        cluster.fault(Stuck, required=False)


def test_a_checker_cannot_change_the_history(echo):
    def clears(evidence):
        return [op for op in evidence.ops("put") if op.result.clear()]

    with knhk.Cluster(subject=echo, checks=[clears]) as cluster:
        answer = cluster[0].invoke("put", {"a": 1})
    assert next(cluster.result.evidence.ops("put")).result == answer


def test_each_fault_gets_its_own_copy_of_a_mutable_default():
    class Kills(knhk.Fault):
        victims: list[int] = [0, 2]  # noqa: RUF012 - that is the point
        NAMES = {0: "first"}  # noqa: RUF012 - no field

    first, second = Kills(), Kills()
    first.victims.append(1)
    assert (second.victims, Kills(victims=[3]).victims) == ([0, 2], [3])
    assert (Kills.NAMES, Kills.__struct_fields__) == ({0: "first"}, ("victims",))
