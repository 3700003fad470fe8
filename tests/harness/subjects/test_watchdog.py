"""A call of a user's class that does not return is a crash with class, call and line, in any thread."""

import gc
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from textwrap import indent
from uuid import uuid4

import pytest

from harness.node import Config
from harness.plan.campaign import read_campaign
from harness.plan.compiler import compile_campaign
from harness.run.execution import execute
from harness.subjects.sans_io.node_class import CheckedNode, load_class
from harness.subjects.sans_io.watchdog import detect
from harness.subjects.subject import read_subject
from harness.support.errors import BadInput
from harness.support.scheduler import ThreadTimes

MESH = """import time
from harness.node import Send
class Base:
    def __init__(self, config, records): self.config = config
    start = receive = timer = persisted = submit = lambda *_: None
class Node(Base):
    def {call}(self, *_):
{body}
"""
CAMPAIGN = """name = "short"
shows = "A node is called."
cluster = { nodes = 3, frame_bytes_max = 52000 }
load = { duration_s = 1.0 }
workloads = [{ type = "gset", object = "s", rate = 10 }]
"""
LOOP = "while True:\n    pass"


@pytest.fixture(autouse=True)
def short_limits(monkeypatch):
    for name, seconds in (("SAMPLE_S", 0.01), ("RUNNING_S", 0.15), ("BLOCKED_S", 0.2)):
        monkeypatch.setattr(detect, name, seconds)
    monkeypatch.setattr("harness.subjects.sans_io.watchdog.interrupt.SAMPLE_S", 0.01)
    monkeypatch.setattr(sys, "path", [*sys.path])


def crashes(directory, call, body):
    module = f"mesh_{uuid4().hex}"
    (directory / f"{module}.py").write_text(MESH.format(call=call, body=indent(body, " " * 8)))
    (directory / "mesh.toml").write_text(f'name = "mesh"\npython = "{module}:Node"\ntypes = ["gset"]\n')
    (directory / "short.toml").write_text(CAMPAIGN)
    plan = compile_campaign(read_campaign(directory / "short.toml"), 0, source="short.toml")
    verdict = execute(plan, subject=read_subject(directory / "mesh.toml")).verdict
    assert verdict.validity == "invalid"
    return module, next(result.anomalies for result in verdict.results if result.checker == "crashes")


@pytest.mark.parametrize("threaded", [False, True])
@pytest.mark.parametrize(
    ("call", "body", "line"),
    [
        ("__init__", LOOP, 8),
        ("start", f"yield from ()\n{LOOP}", 9),
        ("submit", "time.sleep(30)", 8),
        ("submit", "while True:\n    try: sum(range(9999))\n    except Exception: pass", 8),
        ("submit", "for _ in range(3):\n    try: time.sleep(10)\n    except: pass", 9),
    ],
    ids=["init", "generator", "sleep", "catches Exception", "catches all"],
)
def test_a_call_that_does_not_return_is_named(tmp_path, call, body, line, threaded):
    before = signal.getsignal(signal.SIGURG), sys.gettrace()
    with ThreadPoolExecutor(1) as pool:
        asked = tmp_path, call, body
        module, [found] = pool.submit(crashes, *asked).result() if threaded else crashes(*asked)
    assert f"{module}:Node.{call}: does not return" in found.message
    assert found.data["cause"] == f"does not return {call} {module}.py:{line}"
    assert (signal.getsignal(signal.SIGURG), sys.gettrace()) == before
    assert "knhk-watchdog" not in [thread.name for thread in threading.enumerate()]


def test_an_import_that_does_not_return_is_named(tmp_path):
    (tmp_path / "never_imported.py").write_text(LOOP)
    with pytest.raises(BadInput, match=r"import never_imported: does not return.*never_imported.py:1"):
        load_class("never_imported:Node", tmp_path)


@pytest.mark.parametrize(("waited_ns", "hangs"), [(10_000_000, False), (0, True)])
def test_waiting_for_a_processor_is_not_charged(monkeypatch, waited_ns, hangs):
    waited = count(step=waited_ns)
    monkeypatch.setattr(detect, "thread_times", lambda *_: ThreadTimes(0, next(waited)))
    sampler, seen = detect.Sampler(threading.current_thread()), []

    class Node:
        def __init__(self, config, records):
            seen.extend(sampler.look() for _ in range(30))

    CheckedNode(Node, Config("a", (), 1, 1, None), [])
    assert any(seen) == hangs


def test_a_class_is_told_the_frame_limit_of_the_campaign_and_held_to_it(tmp_path):
    _, found = crashes(tmp_path, "start", "yield Send(self.config.peers[0], bytes(self.config.frame_bytes_max + 1))")
    assert "a frame of 52001 bytes; at most 52000" in found[0].message


def test_no_garbage_is_collected_while_a_stack_is_read():
    interrupted, thresholds = set(), gc.get_threshold()
    gc.callbacks.append(lambda *_: interrupted.add(sys._getframe(1).f_code.co_name))
    gc.set_threshold(1)
    try:
        detect.Sampler(threading.current_thread()).look()
    finally:
        gc.set_threshold(*thresholds)
        gc.callbacks.pop()
    assert interrupted and interrupted.isdisjoint({"_stack", "walk_stack"})
    assert gc.isenabled()
