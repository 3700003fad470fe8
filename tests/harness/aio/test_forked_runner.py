"""A runner in the simulator's process gives the history of one in the harness's process, however the run ends."""

import time
from pathlib import Path

import psutil
import pytest

import knhk
from checkers.history import Complete, Invoke, read_history
from harness.backends.simulator.aio import launcher
from harness.backends.simulator.forked import proxy
from harness.fit.fit import plan_for
from harness.run import forked
from harness.run.execution import execute
from harness.run.records.store import HISTORY, RunDirectory
from harness.run.target import where_to
from harness.support.places import ROOT
from tests.harness.aio.programs_here import ACTIONS, a_program

ADDING = f"""import signal
{ACTIONS}
class Adding(Actions):
    def add(self, key, value):
        super().add(key, value)
        if len(self) == 30:
            LINE

async def start(node):
    return Adding()
"""


def planned(subject, **tables):
    where = where_to("sim", subject)
    tables = {"cluster": {"nodes": 1}, "load": {"duration_s": 5}, "workloads": [{"type": "gset"}], **tables}
    return plan_for(knhk.campaign("x", **tables), 1, where, source="x"), where.subject


def test_both_runners_give_one_history(monkeypatch):
    trigger = {"after": "send", "node": 1, "count": 5}
    faults = [
        {"fault": "partition", "groups": [[0], [1, 2]], "start_s": 0.5, "duration_s": 1},
        {"fault": "kill", "nodes": [1], "disk": "torn", "after": trigger, "duration_s": 0.5},
    ]
    file = ROOT / "docs/examples/async-set/subject.toml"
    plan, subject = planned(
        file, cluster={"nodes": 3}, load={"duration_s": 2}, faults=faults, checks=[{"name": "leaks"}]
    )
    with monkeypatch.context() as patch:
        patch.delattr(proxy.ForkedBackend, "invoke")
        there = execute(plan, subject=subject, repeat=False)
    monkeypatch.setattr(forked, "_has_code_of_user", lambda plan: True)
    here = execute(plan, subject=subject, repeat=False)
    assert len(there.evidence.told("started")) == 4 and there.evidence.told("heap")
    assert (there.history, there.trace_hash, there.virtual_s) == (here.history, here.trace_hash, here.virtual_s)


def test_a_native_crash_leaves_each_earlier_event(tmp_path):
    plan, subject = planned(a_program(tmp_path, ADDING.replace("LINE", "signal.raise_signal(signal.SIGKILL)")))
    run = execute(plan, subject=subject)
    adds = [event for event in run.history.events if isinstance(event, Invoke) and event.action == "add"]
    *_, last, broken = run.history.events
    assert run.verdict.validity == "unknown" and "native code crashed" in broken.data["error"]
    assert len({(add.object, add.value) for add in adds}) == 30 and last == adds[-1] and broken.t == last.t


def test_an_interrupt_stores_the_history_so_far_and_ends_the_run(tmp_path):
    plan, subject = planned(a_program(tmp_path, ADDING.replace("LINE", "while True: pass")))
    directory, shares = RunDirectory.in_store(tmp_path, "x", 1), []

    def interrupt(share):
        shares.append(share)
        if share:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        execute(plan, subject=subject, directory=directory, progress=interrupt)
    events = read_history(Path(directory.path, HISTORY)).events
    assert shares == [0, 0.2] and isinstance(events[-1], Invoke | Complete) and 0.7e9 < events[-1].t <= 1e9
    subjects, until = psutil.Process(launcher._latest.origin.process.pid).children(), time.monotonic() + 30
    forks = [fork for subject in subjects for fork in subject.children()]
    while any(fork.status() != psutil.STATUS_ZOMBIE for fork in forks):
        assert time.monotonic() < until
        time.sleep(0.01)


@pytest.mark.parametrize("here", [False, True])
def test_a_run_that_begins_again_for_its_threads_has_each_event_once(tmp_path, monkeypatch, here):
    monkeypatch.setattr(forked, "_has_code_of_user", lambda plan: here)
    line = "import threading; late = threading.Thread(target=int); late.start(); late.join()"
    plan, subject = planned(a_program(tmp_path, ADDING.replace("LINE", line)))
    shares = []
    first = execute(plan, subject=subject, progress=shares.append)
    assert first.verdict.validity == "valid" and first.history == execute(plan, subject=subject).history
    assert shares == [0, 0.2, 0.4, 0.6, 0.8, 1]


def test_a_program_that_changes_an_argument_does_not_change_the_history(tmp_path):
    source = """async def start(node):
    return Lists()

class Lists(dict):
    def txn(self, steps):
        done = []
        while steps:
            action, key, value = steps.pop(0)
            if action == "append":
                self.setdefault(key, []).append(value)
            done.append([action, key, value if action == "append" else list(self.get(key, ()))])
        return done
"""
    plan, subject = planned(a_program(tmp_path, source, type="list-append"), workloads=[{"type": "list-append"}])
    run = execute(plan, subject=subject)
    sent = [event.value for event in run.history.events if isinstance(event, Invoke)]
    assert run.verdict.validity == "valid" and len(sent) > 20 and all(sent)
