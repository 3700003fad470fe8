"""The calls that a server's machine holds, and the account of a server that does not become ready."""

import json
import sys
from random import Random
from unittest.mock import Mock

import pytest

import knhk
from harness.backends.simulator.lockstep.kernel.abi import Call, name_of
from harness.backends.simulator.lockstep.kernel.decisions.by_call import BY_CALL
from harness.backends.simulator.lockstep.kernel.decisions.by_flag import BY_FLAG
from harness.backends.simulator.lockstep.kernel.decisions.rows import Way
from harness.backends.simulator.lockstep.kernel.isolation import why_not_isolated
from harness.backends.simulator.lockstep.kernel.machine import socket_table
from harness.backends.simulator.lockstep.kernel.machine.fence import Fence
from harness.backends.simulator.lockstep.kernel.machine.file_attributes import FileAttributes
from harness.backends.simulator.lockstep.kernel.machine.named_pipes import NamedPipes
from harness.backends.simulator.lockstep.network import Interface
from harness.backends.simulator.lockstep.servers import program
from harness.backends.simulator.lockstep.servers.disk import Directory
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.tcpip.stack import Lan
from harness.run.extra_runs import failed_start
from harness.subjects.adapter.cluster import cluster_of
from tests.harness.lockstep.odd_subject import needs_virtual_time, odd_campaign

pytestmark = needs_virtual_time
ADAPTER = """
def command(node):
    return node.options["command"]

class Client:
    def __init__(self, node): pass
    def ready(self): return False
    def add(self, key, value): pass
    def read(self, key): return []
"""
WITHOUT_AIO = "import ctypes, os; ctypes.CDLL(None).syscall(425, 1, 0); print('no AIO', flush=True); "


def test_a_machine_holds_exactly_the_calls_that_the_table_gives_it(tmp_path, monkeypatch):
    loop, place = Loop(), cluster_of(1, (), tmp_path, None, {})[0]
    network = Interface(loop, place, Lan(), Random(0), transmit=Mock())
    disk = Directory(Random(0), place.data, loop, sync_ns_max=0, follows_changes=True)
    monkeypatch.setattr(program, "Program", Mock())
    machine = program.Machine(
        loop,
        place,
        network,
        disk,
        Mock(),
        Mock(),
        FileAttributes(),
        NamedPipes(),
        Mock(),
        Random(0),
        listing_order=Mock(),
        fence=Fence([], None, Mock()),
    )
    program.NodeProgram(machine, ["true"], {}, place.data, on_exit=Mock(), inside=Mock()).kill()
    calls = program.Program.call_args.kwargs["calls"]
    only_here = {name_of(number) for number in calls if BY_CALL[number].way is not Way.HELD}
    assert only_here == {name_of(number) for number, row in BY_CALL.items() if row.way is Way.ON_A_MACHINE}


def test_each_ioctl_that_a_socket_can_do_gets_through_to_it():
    for request, (name, decision) in socket_table.IOCTLS.items():
        if decision.fate is not socket_table.Fate.ABSENT:
            assert not BY_FLAG[Call.IOCTL].choice_in((0, request)).row.is_obstacle, name


@pytest.mark.skipif(bool(why_not_isolated()), reason=f"{why_not_isolated()}")
@pytest.mark.parametrize(
    ("then", "words"),
    [
        ("os.read(os.pipe()[0], 1)", r"is not ready .*1 of python\S* waiting for a pipe without a time limit \(read\)"),
        ("os._exit(3)", "does not start: exit code 3: no AIO"),
    ],
)
def test_a_server_that_is_not_ready_is_explained_and_its_log_is_stored(tmp_path, monkeypatch, then, words):
    monkeypatch.setattr(failed_start, "SEEDS_OF_PROGRAMS", 1)
    command = [sys.executable, "-S", "-c", WITHOUT_AIO + then]
    keys = {"name": "late", "types": ["gset"], "adapter": "late.py", "start_s": 2, "options.command": command}
    (tmp_path / "late.py").write_text(ADAPTER)
    subject = tmp_path / "late.toml"
    subject.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
    absent = "it has made calls that are absent in virtual time: io_uring_setup"
    with pytest.raises(knhk.BadInput, match=f"{words}; {absent}"):
        knhk.run(odd_campaign(tmp_path), seed=1, backend="sim", subject=subject, store=tmp_path / "store")
    log = (tmp_path / "store/odd/latest/log.txt").read_text()
    assert "print: no AIO" in log
    assert [line for line in log.splitlines() if "io_uring_setup(0x1, 0x0" in line and line.endswith("ENOSYS")]
