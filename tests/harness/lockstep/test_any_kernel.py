"""What differs between kernels has one answer in virtual time."""

import subprocess

import pytest

from harness.backends.simulator.kernel_release import RELEASE
from harness.backends.simulator.lockstep.kernel import program
from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.calls import newer_flags
from tests.harness.lockstep.kernel.supervised import Supervised, needs_virtual_time, output_of
from tests.harness.lockstep.kernel.supervised import python as plain_python
from tests.harness.lockstep.test_server_sockets import TwoMachines, python

pytestmark = needs_virtual_time


@pytest.fixture
def as_server(tmp_path):
    machines = TwoMachines(tmp_path)

    def run(source):
        machines.start(0, python(source))
        lines = machines.run()
        assert machines.endings == ["exit code 0"], lines
        return lines

    yield run
    machines.close()


@pytest.fixture(params=["server", "maelstrom"])
def as_any_program(request, as_server, tmp_path):
    if request.param == "server":
        return as_server
    return lambda source: output_of(plain_python(source), directory=tmp_path)


def test_the_release_is_fixed(as_any_program):
    assert as_any_program("print(os.uname().release)") == [RELEASE]


def test_proc_shows_no_real_kernel(as_server):
    source = """
        print(open("/proc/version").read().split()[2], open("/proc/sys/kernel/osrelease").read().strip())
        status = dict(line.split(":", 1) for line in open("/proc/self/status"))
        print("Kthread" in status, int(status["Pid"]) == os.getpid(), os.stat("/proc/self/fd").st_size)
    """
    assert as_server(source) == [f"{RELEASE} {RELEASE}", "False True 0"]


def test_a_list_of_interfaces_has_one_form(as_any_program):
    source = """
        import select, socket, struct
        print(socket.if_nameindex()[0])
        link = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW)
        link.send(struct.pack("IHHII16x", 32, 18, 0x301, 1, 0))  # RTM_GETLINK, for all
        datagrams = []
        while select.select([link], [], [], 0)[0]:
            size = link.recv_into(bytearray(1), 1, socket.MSG_PEEK | socket.MSG_TRUNC)
            datagram, sender = link.recvfrom(4096)
            assert (len(datagram), sender) == (size, (0, 0))
            datagrams.append(datagram)
        print(struct.unpack_from("IH", datagrams[0]), struct.unpack_from("IH", datagrams[-1]))
    """
    assert as_any_program(source) == ["(1, 'lo')", "(212, 16) (20, 3)"]  # the loopback device; NLMSG_DONE


def test_o_direct_works_on_a_kernel_that_lacks_it(as_any_program, monkeypatch):
    monkeypatch.setattr(newer_flags, "memory_has_direct", lambda: False)
    source = """
        from fcntl import F_GETFL, F_SETFL, fcntl
        def show(file):
            real = int(open(f"/proc/self/fdinfo/{file}").read().split()[3], 8)
            print(bool(fcntl(os.dup(file), F_GETFL) & os.O_DIRECT), bool(real & os.O_DIRECT))
        os.umask(0o007)
        flags = os.O_CREAT | os.O_EXCL | os.O_RDWR | os.O_DIRECT
        file = os.open("pages", flags, 0o666)
        show(file)
        for wanted in (0, os.O_DIRECT):
            fcntl(file, F_SETFL, wanted)
            show(file)
        try:
            os.open("pages", flags)
        except FileExistsError:
            print(os.write(file, bytes(4096)), oct(os.stat("pages").st_mode), os.get_inheritable(file))
    """
    assert as_any_program(source) == ["True False", "False False", "True False", "4096 0o100660 False"]


def test_one_write_can_do_without_o_append(as_any_program):
    source = f"""
        import ctypes
        file = os.open("log", os.O_CREAT | os.O_RDWR | os.O_APPEND)
        os.write(file, b"abc")
        letter = ctypes.create_string_buffer(b"X")
        vector = (ctypes.c_long * 2)(ctypes.addressof(letter), 1)
        words = ({Call.PWRITEV2}, file, ctypes.addressof(vector), 1, 1, 0, {newer_flags.RWF_NOAPPEND})
        written = ctypes.CDLL(None).syscall(*map(ctypes.c_long, words))
        os.pwrite(file, b"d", 0)
        print(written, open("log").read())
    """
    assert as_any_program(source) == ["1 aXcd"]


def test_the_change_sets_the_time_of_a_file_and_of_its_directory(as_server):
    changed_by = {
        "os.write(file, b'x')": "file",
        "os.pwrite(file, b'y', 0)": "file",
        "os.write(file, b'')": "neither",
        "os.write(os.open('a', os.O_WRONLY | os.O_DSYNC), b'z')": "file",
        "os.ftruncate(file, 5)": "file",
        "os.utime('a')": "file",
        "os.utime(file)": "file",
        "open('a', 'w')": "file",
        "open('a', 'a')": "neither",
        "open('new', 'w')": "directory",
        "os.link('a', 'b')": "directory",
        "os.rename('a', 'c')": "directory",
        "outcome(os.mkdir, 'c')": "neither",
        "os.remove('b')": "directory",
    }
    source = f"""
        file = os.open("a", os.O_CREAT | os.O_RDWR)
        time.sleep(1)
        for step in {list(changed_by)}:
            before = time.time()
            eval(step)
            time.sleep(1)
            delays = dict(file=os.stat(file).st_mtime - before, directory=os.stat(".").st_mtime - before)
            assert max(delays.values()) < 0.1, step
            print(" ".join(name for name, delay in delays.items() if delay > -0.1) or "neither")
    """
    assert dict(zip(changed_by, as_server(source), strict=True)) == changed_by


def test_extended_attributes_answer_as_those_of_linux(as_server, tmp_path):
    source = """
        file = os.open("a", os.O_CREAT | os.O_RDWR)
        print(outcome(os.setxattr, "a", "user.long", bytes(200)))
        os.rename("a", "b")
        for flag in (os.XATTR_REPLACE, os.XATTR_CREATE, os.XATTR_CREATE, os.XATTR_REPLACE):
            print(outcome(os.setxattr, file, "user.empty", b"", flag))
        print(sorted(name for name in os.listxattr("b") if name.startswith("user.")))
        for name in 2 * ("user.long", "user.empty", "user."):
            print(outcome(os.getxattr, "b", name), outcome(os.removexattr, file, name))
        print(outcome(os.getxattr, "a", "user.long"))
    """
    real = subprocess.check_output(python(source), cwd=tmp_path, env={"PEER": ""}, text=True, timeout=60).splitlines()
    if real[0] != "None":
        pytest.skip("the temporary directory has no extended attributes to compare with")
    assert as_server(source) == real


def test_an_unscheduled_call_takes_no_turn_unless_it_is_in_a_long_row(monkeypatch):
    monkeypatch.setattr(program, "UNSCHEDULED_MAX", 20)

    def turns_with(count):
        with Supervised(plain_python(f"for _ in range({count}): os.get_blocking(0)")) as supervised:
            supervised.run()
        return supervised.program.held_calls

    assert turns_with(0) == turns_with(10) < turns_with(30)


def test_abseil_finds_the_rate_of_the_cycle_counter_and_need_not_measure_it(as_server):
    assert as_server('print(int(open("/sys/devices/system/cpu/cpu0/tsc_freq_khz").read()))') == ["2000000"]
