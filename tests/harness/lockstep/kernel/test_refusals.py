import platform

import pytest

from harness.backends.simulator.lockstep.kernel import probe, spawn, stuck, watchdog
from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.program import Stuck
from tests.harness.lockstep.kernel.supervised import Supervised, needs_virtual_time, python

pytestmark = needs_virtual_time

X32_GETPID = 0x40000000 + 39
SYSCALL = "import ctypes; ctypes.CDLL(None).syscall"


@pytest.mark.parametrize(
    ("source", "cause"),
    [
        ("while True: pass", "loop without a system call"),
        ("while True: time.time()", "loop without a system call"),
        ("while True: os.urandom(1), [time.time() for _ in range(1500)]", "loop .* keeps reading the clock"),
        ("os.mkfifo('fifo'); open('fifo')", "blocks in the system call openat"),
        ("os.splice(0, os.pipe()[1], 1)", "blocks in the system call splice"),
        (f"{SYSCALL}({Call.IO_SUBMIT}, 0, 0, 0)", "uses Linux's native AIO"),
        (f"{SYSCALL}({Call.FUTEX}, 0, 11)", "uses a requeue to a futex with priority inheritance"),
        (f"{SYSCALL}({Call.CLONE}, 0x8000, 0)", "uses clone for a sibling"),
        ("os.kill(os.getpid(), 19)", "uses the signal SIGSTOP"),
        (f"{SYSCALL}({X32_GETPID})", "32-bit"),
    ],
)
def test_what_cannot_be_followed_ends_the_program_with_its_cause(source, cause, tmp_path, monkeypatch):
    if "loop" in cause:
        monkeypatch.setattr(stuck, "COMPUTING_MAX_S", 0.2)
    monkeypatch.setattr(watchdog, "ASLEEP_MAX_LOOKS", 2)
    with Supervised(python(source), directory=tmp_path) as supervised:
        with pytest.raises(Stuck, match=cause):
            supervised.run()
        assert supervised.ending is None


def test_the_probe_names_another_machine(monkeypatch):
    monkeypatch.setattr(platform, "machine", lambda: "riscv64")
    assert probe.why_impossible.__wrapped__().endswith("this is Linux on riscv64")


def test_the_probe_tells_what_the_kernel_has_refused(monkeypatch):
    monkeypatch.setattr(spawn, "install_filter", lambda code: spawn.system_call(spawn.Call.SECCOMP, -1, 0, 0))
    assert probe.why_impossible.__wrapped__().endswith("seccomp: Invalid argument")
