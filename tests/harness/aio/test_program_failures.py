"""How the exceptions, the log and the end of an asyncio program are reported, in the simulator and as a process."""

from contextlib import closing

import pytest

import knhk
from harness.cli.parser import main
from harness.explain.program_log import exceptions_of
from harness.explain.render import failing_anomalies
from harness.explain.schedule import targets
from harness.explain.summary import run_record, summary_lines
from harness.run.records.log import log_lines
from harness.run.target import where_to
from harness.shrink.real_shrink import RealShrinker
from tests.harness.aio.programs_here import ACTIONS, a_program, run_alone, starting_with
from tests.harness.namespaces.servers_here import needs_namespaces

on_both = pytest.mark.parametrize("backend", ["sim", pytest.param("local", marks=needs_namespaces)])
FAILING = f"""import asyncio, logging, os, sys
{ACTIONS}
class Stop(Exception): ...
class Stopped(Stop): ...

async def fail(error):
    raise error

async def start(node):
    return Failing()

class Failing(Actions):
    async def everything(self, _):
        errors = [IndexError(), TimeoutError(), Stopped(), ExceptionGroup("", [EOFError(), KeyError()])]
        self.tasks = [asyncio.create_task(fail(error)) for error in errors]
        asyncio.get_running_loop().call_soon(lambda: 1 / 0)
        await asyncio.start_server(lambda *_: fail(ValueError()), "127.0.0.1", 7000)
        self.stream = await asyncio.open_connection("127.0.0.1", 7000)
        logging.debug("quiet"), logging.info("loud"), print("printed")
        await asyncio.sleep(1.1, asyncio.gather(fail(TypeError()), asyncio.sleep(999), return_exceptions=True))
        await asyncio.sleep(0.3, self.tasks[0].exception())

    def add(self, key, value):
        logging.info("<b>adding</b> %s", value)
        super().add(key, value)
        if len(self) == 3:
            asyncio.create_task(fail(KeyError("third")))

    def write(self, key, value): ...

    def end(self, how):
        eval(how)
"""
CAMPAIGN = """name = "c"
shows = "No task fails."
cluster.nodes = 1
load.duration_s = 1
workloads = [{ type = "gset" }]
"""


def alone(directory, backend, source=FAILING):
    subject = a_program(directory, source, type="register", toml='expected_exceptions = ["Stop"]\ndeadline_s = 0.5')
    return closing(knhk.Cluster(1, subject=subject, backend=backend, store=directory, operation_timeout_ms=30_000))


@on_both
def test_only_an_unexpected_end_of_an_unawaited_task_is_an_anomaly(tmp_path, backend):
    with alone(tmp_path, backend) as cluster:
        cluster[0].invoke("everything")
    run = cluster.result
    notes = ["IndexError", "TimeoutError", "Stopped", "EOFError", "ZeroDivisionError", "ValueError", "TypeError"]
    found = {raised.error.partition(":")[0]: raised.is_anomaly for raised in exceptions_of(run.history)}
    assert found == {"KeyError": True, **dict.fromkeys(notes, False)}
    assert "crashes/task-failed" in failing_anomalies(run.verdict)
    for name in ["log.txt", "nodes/node0/node.log"][: 1 + (backend == "local")]:
        log = (run.path / name).read_text()
        assert "root: loud" in log and "printed" in log and "raise error" in log and "quiet" not in log
    assert all(started.t <= run.evidence.phases[0][1].t for started in run.evidence.told("started"))


@pytest.mark.parametrize(
    ("then", "is_anomaly"), [("pass", True), ("await asyncio.wait([gathered]); gathered.exception()", False)]
)
def test_a_task_of_a_gather_that_nothing_awaits_is_in_the_background(tmp_path, then, is_anomaly):
    source = FAILING.replace("eval(how)", f"self.all = gathered = asyncio.gather(fail(KeyError())); {then}")
    with alone(tmp_path, "sim", source.replace("def end(", "async def end(")) as cluster:
        cluster[0].invoke("end")
    assert ("crashes/task-failed" in failing_anomalies(cluster.result.verdict)) == is_anomaly


def test_a_valid_run_shows_its_exceptions(tmp_path):
    run = run_alone(a_program(tmp_path, starting_with("asyncio.get_running_loop().call_later(1, lambda: 1 / 0)")))
    assert run.verdict.validity == "valid" and "line 3, in <lambda>" in summary_lines(run.history, run.verdict)[-2]
    assert run_record(run.history, run.verdict)["exceptions"][0].cause == "ZeroDivisionError adapter.py:3"
    assert float(log_lines(run.history)[0].split()[0]) == pytest.approx(1, abs=0.2)


def test_a_failed_task_is_shrunk_and_has_its_log_beside_it(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "c.toml").write_text(CAMPAIGN)
    assert (
        main(["sweep", "c.toml", "--seeds", "1", "--store", "store", "--subject", str(a_program(tmp_path, FAILING))])
        == 1
    )
    summary, _, smallest = capsys.readouterr().out.partition("smallest schedule that shows crashes/task-failed")
    assert "in fail: raise error" in summary and smallest.count("node 0 | INFO root: <b>adding") == 3
    assert main(["report"]) == 0
    pages = "".join(page.read_text() for page in tmp_path.rglob("*.html"))
    assert "&lt;b&gt;adding" in pages and "<b>adding" not in pages and "in fail: raise error" in pages


def test_other_anomalies_lead():
    assert targets(["crashes/task-failed", "convergence/diverged"])[0] == "convergence/diverged"


@on_both
@pytest.mark.parametrize("how", ["sys.exit(3)", "os._exit(3)"])
def test_an_exit_is_a_crash(tmp_path, backend, how):
    with alone(tmp_path, backend, FAILING.replace("eval(how)", how)) as cluster, pytest.raises(knhk.OperationFailed):
        cluster[0].invoke("end")
    assert "crashes/node-crashed" in failing_anomalies(cluster.result.verdict)


def test_a_program_that_spins_is_a_crash_with_its_place(tmp_path):
    source = FAILING.replace("super().add(key, value)", "while True: pass")
    source += 'sys.modules["harness.backends.simulator.aio.remote"].SPIN_S = 0.5'
    verdict = run_alone(a_program(tmp_path, source, toml="deterministic = false")).verdict
    assert "crashed: adapter.py:32 hangs: no wait in 0.5 s of processor time" in str(verdict)


def test_a_wait_for_real_input_is_refused_with_its_place(tmp_path):
    with pytest.raises(knhk.BadInput, match=r"adapter\.py:3 waits for a lock of native code or for real input"):
        run_alone(a_program(tmp_path, starting_with("while True: __import__('signal').pause()")))


@on_both
def test_check_subject_takes_a_program_without_data(tmp_path, monkeypatch, capsys, backend):
    monkeypatch.chdir(tmp_path)
    source = starting_with("Actions.members = lambda _: [node.name]")
    subject = a_program(tmp_path, source, toml='offers = ["members"]')
    subject.write_text(subject.read_text().replace('"gset"', ""))
    assert main(["check-subject", str(subject), "--backend", backend, "--nodes", "1"]) == 0
    assert f"1 node on {backend}" in capsys.readouterr().out
    assert main(["check-subject", str(subject), "--backend", "docker"]) != 0
    assert "use --backend sim or local" in "".join(capsys.readouterr())


@on_both
def test_a_task_that_fails_just_before_the_end_is_reported(tmp_path, backend):
    with alone(tmp_path, backend, FAILING.replace("eval(how)", "asyncio.create_task(fail(KeyError()))")) as cluster:
        cluster[0].invoke("end")
    assert "crashes/task-failed" in failing_anomalies(cluster.result.verdict)


@needs_namespaces
def test_shrinking_on_real_nodes_begins_with_a_cut_after_the_anomaly(tmp_path):
    subject, pause = a_program(tmp_path, FAILING), {"fault": "pause", "nodes": [0], "start_s": 9, "duration_s": 1}
    run = run_alone(subject, load={"duration_s": 20}, faults=[pause])
    shrinker = RealShrinker(run.plan, "crashes/task-failed", where=where_to("local", subject), budget_s=600, stored=run)
    next(shrinker.steps())
    assert shrinker.runs == 1 and shrinker.plan.load_ns < 4e9 and not shrinker.plan.faults


def test_as_completed_starts_coroutines_in_their_order(tmp_path):
    line = "order = [await done for done in asyncio.as_completed([asyncio.sleep(0, n) for n in range(40)])]"
    subject = a_program(tmp_path, starting_with(f"{line}; assert order == list(range(40))"))
    assert run_alone(subject).verdict.validity == "valid"
