"""The sockets of a supervised server, compared with those of Linux."""

import subprocess
import sys
from functools import partial
from pathlib import Path
from random import Random
from textwrap import dedent

import pytest

from harness.backends.simulator.listing_order import ListingOrder
from harness.backends.simulator.lockstep.kernel.machine.file_attributes import FileAttributes
from harness.backends.simulator.lockstep.kernel.machine.file_facts import FileTimes
from harness.backends.simulator.lockstep.kernel.machine.file_identities import FileIdentities
from harness.backends.simulator.lockstep.kernel.machine.named_pipes import NamedPipes
from harness.backends.simulator.lockstep.kernel.program import Stuck
from harness.backends.simulator.lockstep.network import Interface
from harness.backends.simulator.lockstep.servers.disk import Directory
from harness.backends.simulator.lockstep.servers.program import Machine, NodeProgram
from harness.backends.simulator.loop import Loop
from harness.backends.simulator.tcpip.stack import Lan
from harness.plan.limits import MILLISECOND, SECOND
from harness.subjects.adapter.cluster import cluster_of
from harness.subjects.adapter.log import Log
from tests.harness.lockstep.odd_subject import needs_virtual_time

pytestmark = needs_virtual_time
SCENES = Path(__file__).with_name("socket_scenes.py")
PRELUDE = """
import errno, os, socket, time
PEER = os.environ["PEER"]
def outcome(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
"""


def python(source):
    return [sys.executable, "-S", "-u", "-c", PRELUDE + dedent(source)]


class TwoMachines:
    """`lines` has what all programs have printed."""

    def __init__(self, directory):
        self.loop, self.lines, self.endings, self._programs = Loop(), [], [], []
        lan = Lan()
        log = Log(lambda name, at, data: self.lines.append(data["text"]))
        self.machines = []
        for number in range(2):
            place = cluster_of(2, (), directory, None, {})[number]
            network = Interface(self.loop, place, lan, Random(number), transmit=partial(self._transmit, number))
            disk = Directory(Random(0), place.data, self.loop, sync_ns_max=0, follows_changes=False)
            files = (
                FileIdentities(disk.path.stat().st_dev, has_container=False),
                FileTimes(),
                FileAttributes(),
                NamedPipes(),
            )
            self.machines.append(Machine(self.loop, place, network, disk, *files, log, Random(0), ListingOrder(0, 0)))

    def _transmit(self, sender, agent, frame):
        name = self.machines[sender].place.name.encode()
        self.loop.at(self.loop.now + MILLISECOND, self.machines[1 - sender].network.receive, name, frame)

    def start(self, number, command):
        machine = self.machines[number]
        environment = {"PEER": machine.place.peers[0].ip}
        program = NodeProgram(machine, command, environment, machine.place.data, on_exit=self.endings.append)
        self._programs.append(program)
        return program

    def run(self, seconds=200):
        self.loop.run(self.loop.now + seconds * SECOND)
        return self.lines

    def close(self):
        for program in self._programs:
            program.kill()


@pytest.fixture
def pair(tmp_path):
    machines = TwoMachines(tmp_path)
    yield machines
    machines.close()


def test_sockets_answer_as_those_of_linux(pair):
    command = [sys.executable, "-S", str(SCENES)]
    real = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout.splitlines()
    pair.start(0, command)
    assert pair.run() == real
    assert pair.endings == ["exit code 0"]


def test_a_connect_across_a_partition_waits_as_long_as_on_linux(pair):
    source = """
        start = time.monotonic()
        print(outcome(socket.socket().connect, (PEER, 80)), round(time.monotonic() - start))
    """
    pair.machines[1].network.has_power = False
    pair.start(0, python(source))
    assert pair.run() == ["ETIMEDOUT 127"]


HOLDS_A_CONNECTION = """
    listener = socket.socket()
    print("bind", outcome(listener.bind, ("", 80)))
    listener.listen()
    connection = listener.accept()
    time.sleep(1000)
"""


@pytest.mark.parametrize(
    ("fault", "keepalive", "seen"),
    [
        ("kill", 0, ["read b''", "bind EADDRINUSE"]),
        ("power loss", 0, ["bind None"]),
        ("power loss", 1, ["bind None", "read ECONNRESET"]),
        ("power loss for ever", 1, ["read ETIMEDOUT"]),
    ],
)
def test_only_its_own_probes_tell_a_node_of_a_power_loss(pair, fault, keepalive, seen):
    source = f"""
        time.sleep(0.5)
        end = socket.create_connection((PEER, 80))
        end.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, {keepalive})
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 5)
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
        print("read", outcome(end.recv, 1))
    """
    network = pair.machines[1].network
    server = pair.start(1, python(HOLDS_A_CONNECTION))
    pair.start(0, python(source))
    assert pair.run(1) == ["bind None"]
    network.has_power = fault == "kill"
    server.kill()
    pair.run(1)
    if fault != "power loss for ever":
        network.switch_on()
        pair.start(1, python(HOLDS_A_CONNECTION))
    assert pair.run()[1:] == seen


def test_a_file_crosses_the_network_whole(pair):
    sender = """
        with open("file", "w+b") as file:
            file.write(bytes(range(251)) * 4000)
            file.seek(0)
            socket.create_server(("", 80)).accept()[0].sendfile(file)
    """
    receiver = """
        time.sleep(0.5)
        print(socket.create_connection((PEER, 80)).makefile("rb").read() == bytes(range(251)) * 4000)
    """
    pair.start(0, python(sender))
    pair.start(1, python(receiver))
    assert pair.run() == ["True"]


def test_two_programs_of_a_machine_wake_each_other_and_share_a_socket(pair):
    first = """
        control = socket.create_server("control", family=socket.AF_UNIX).accept()[0]
        reader, writer = os.pipe()
        listener = socket.create_server(("", 80))
        socket.send_fds(control, [b"x"], [reader, listener.fileno()])
        time.sleep(1)
        os.write(writer, b"pipe")
        time.sleep(1)
    """
    second = """
        time.sleep(0.5)
        control = socket.socket(socket.AF_UNIX)
        control.connect("control")
        reader, listener = socket.recv_fds(control, 1, 2)[1]
        print(os.read(reader, 9), control.recv(1))
        print(socket.socket(fileno=listener).accept()[0].recv(3, socket.MSG_WAITALL))
    """
    giver = pair.start(0, python(first))
    pair.start(0, python(second))
    pair.run(3)
    giver.kill()
    pair.start(1, python('socket.create_connection((PEER, 80)).send(b"TCP")'))
    assert pair.run() == ["b'pipe' b''", "b'TCP'"]


def test_what_the_table_lacks_is_absent(pair):
    source = """
        import fcntl
        end = socket.socket()
        print(outcome(socket.socket, socket.AF_PACKET, socket.SOCK_RAW), outcome(end.send, b"", socket.MSG_FASTOPEN))
        print(outcome(end.setsockopt, socket.SOL_SOCKET, 60, 1), outcome(end.getsockopt, socket.SOL_SOCKET, 55))
        print(outcome(fcntl.ioctl, end, 0x894C))
    """
    program = pair.start(0, python(source))
    assert pair.run() == ["EAFNOSUPPORT ENOTSUP", "ENOPROTOOPT ENOPROTOOPT", "ENOTTY"]
    named = ["setsockopt(level 1, option 60)", "getsockopt(level 1, option 55)", "ioctl(0x894c)"]
    assert program.supervised.account().absent_calls == named


def test_much_data_within_a_node_is_no_storm(pair):
    source = """
        import _thread
        listener = socket.create_server(("127.0.0.1", 80))
        _thread.start_new_thread(lambda: socket.create_connection(("127.0.0.1", 80)).sendall(bytes(1 << 23)), ())
        print(len(listener.accept()[0].recv(1 << 23, socket.MSG_WAITALL)))
    """
    pair.start(0, python(source))
    assert pair.run() == [str(1 << 23)]
    assert pair.loop.events < 1000


def test_a_thread_that_opens_files_between_its_yields_is_not_slowed(pair):
    source = """
        for work in (lambda: open(os.devnull).close(), lambda: None):
            start = time.monotonic()
            for _ in range(200):
                os.sched_yield()
                work()
            print(round(time.monotonic() - start, 1))
    """
    pair.start(0, python(source))
    assert pair.run() == ["0.0", "0.2"]


@pytest.mark.parametrize(
    ("source", "cause"),
    [
        ("socket.socket().send(b'x', socket.MSG_OOB)", "urgent data"),
        ("socket.socket(type=socket.SOCK_DGRAM).send(b'x', socket.MSG_MORE)", "MSG_MORE"),
        ("a = socket.socket(); b = a.dup(); [a.connect_ex((PEER, 80)) for _ in 'ab']", "second descriptor"),
    ],
)
def test_what_cannot_be_emulated_is_refused(pair, source, cause):
    pair.start(0, python(source))
    with pytest.raises(Stuck, match=cause):
        pair.run()
