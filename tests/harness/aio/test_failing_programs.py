"""What the commands say of a program that fails, and what its failure costs."""

import pytest
from msgspec.structs import replace

from checkers.history import Invoke
from checkers.service.causes import cause
from harness.cli.parser import main
from harness.explain.program_log import exception_lines
from harness.explain.render import causes, failing_anomalies
from harness.run.execution import execute
from harness.run.target import where_to
from harness.shrink import shrink
from harness.shrink.smallest import find_smallest
from tests.further_cases import nightly
from tests.harness.aio.programs_here import ACTIONS, a_program, run_alone

DIES = f"""import threading
{ACTIONS}
def fail():
    raise KeyError()

class Failing(Actions):
    def read(self, key):
        READ

def start(node):
    threading.Thread(target=fail, name="election" if node.number == 2 else "worker").start()
    return Failing()
"""
HANGS = f"""import asyncio, socket, sys
{ACTIONS}
def step():
    open("file", "w").close()

class Hanging(Actions):
    def add(self, key, value):
        self.tell()
        super().add(key, value)

    def read(self, key):
        while len(self) > 3:
            step()
            step()
        return super().read(key)

async def start(node):
    sys.modules["harness.backends.simulator.aio.remote"].SPIN_S = 0.6
    sys.modules["harness.backends.simulator.messages"].MESSAGES_MAX = 100
    actions, udp = Hanging(), socket.socket(type=socket.SOCK_DGRAM)
    actions.tell = lambda: udp.sendto(b"x", (node.peers[0].ip, 9))
    for _ in range(100):
        actions.tell()
    return actions
"""
EQUAL_FROM = f"""import time
{ACTIONS}
class Late(Actions):
    def read(self, key):
        return [self.number] if time.time() < self.begun + SECONDS else []

async def start(node):
    actions = Late()
    actions.number, actions.begun = node.number, time.time()
    return actions
"""


@pytest.mark.parametrize("read", ["raise OSError()", *nightly("return []")])
def test_check_subject_blames_no_adapter_for_a_failed_thread(tmp_path, monkeypatch, capsys, read):
    monkeypatch.chdir(tmp_path)
    assert main(["check-subject", str(a_program(tmp_path, DIES.replace("READ", read)))]) == 1
    assert "the system fails even without faults: task-failed: node " in capsys.readouterr().out


def test_each_thread_with_the_same_exception_is_named_with_its_nodes(tmp_path):
    run = run_alone(a_program(tmp_path, DIES.replace("READ", "return []")), cluster={"nodes": 3})
    head = exception_lines(run.history)[0]
    assert "in the thread worker on nodes 0, 1" in head and "in the thread election on node 2" in head


def test_a_hang_has_the_line_of_its_loop_and_the_messages_of_the_load_and_shrinks_cheaply(
    tmp_path, monkeypatch, capsys
):
    subject = a_program(tmp_path, HANGS)
    run = run_alone(subject, cluster={"nodes": 2})
    line = HANGS.splitlines().index("        while len(self) > 3:") + 1
    assert causes(run.verdict) == [f"adapter.py:{line} hangs: no wait in 0.6 s of processor time"]
    main(["show", str(run.path / "history.jsonl")])
    said = capsys.readouterr().out
    assert "of them lost; the run ended before its heal" in said and ": 0 sent" not in said
    assert "is unknown" not in said and "the run could not be judged in full" in said

    limits = []
    monkeypatch.setattr(shrink, "execute", lambda *_, spin_s, **__: limits.append(spin_s) or run)
    monkeypatch.setattr("harness.shrink.smallest.execute", lambda *_, **options: limits.append(options) or run)
    find_smallest(run.plan, failing_anomalies(run.verdict), where=where_to("sim", subject), beside=run.path)
    assert set(limits[:-1]) == {shrink.SPIN_S} and "spin_s" not in limits[-1]


def test_a_hang_in_a_package_keeps_its_words():
    error = "adapter.py:9, through raft/raft.py:183 hangs: no wait in 10 s of processor time"
    assert cause(error) == error


def is_poll(event):
    """The reads of a long wait come after the deadline, and are the same for both plans."""
    return isinstance(event, Invoke) and not event.by_client and "long-wait" not in event.process


@pytest.mark.parametrize(("seconds", "is_late"), [(11.8, False), (12.5, True)])
def test_slower_polls_judge_the_deadline_alike_with_far_fewer_reads(tmp_path, seconds, is_late):
    subject = a_program(tmp_path, EQUAL_FROM.replace("SECONDS", str(seconds)))
    run = run_alone(subject, cluster={"nodes": 2})
    older = replace(run.plan, recovery=replace(run.plan.recovery, slower_polls=False))
    runs = run, execute(older, subject=where_to("sim", subject).subject, repeat=False)
    for one in runs:
        assert any(name.startswith("convergence/") for name in failing_anomalies(one.verdict)) == is_late
    new, old = (sum(map(is_poll, one.history.events)) for one in runs)
    assert 2 * new < old
