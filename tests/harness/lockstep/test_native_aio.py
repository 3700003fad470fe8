"""Native AIO of a server.  `tests/harness/disks/` has what a power loss and a failed sync do to its requests."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.backends.simulator.lockstep.kernel.program import Stuck
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.lockstep.test_server_sockets import TwoMachines, python

pytestmark = needs_virtual_time
SCENES = Path(__file__).with_name("aio_scenes.py")
PRELUDE = f"import sys; sys.path.append({str(SCENES.parent)!r}); from aio_scenes import *; context = new_context()\n"


@pytest.fixture
def pair(tmp_path):
    machines = TwoMachines(tmp_path)
    yield machines
    machines.close()


@pytest.mark.parametrize("follows_changes", [False, True])
def test_native_aio_answers_as_that_of_linux(pair, tmp_path, follows_changes):
    command = [sys.executable, "-S", str(SCENES)]
    real = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True, timeout=60)
    pair.machines[0].disk.follows_changes = follows_changes
    pair.start(0, command)
    assert pair.run() == real.stdout.splitlines()
    assert pair.endings == ["exit code 0"]


def test_a_sync_takes_time_while_the_program_goes_on(pair):
    source = "print(submit(context, request(FSYNC, new_file())), events(context, 0), events(context))"
    pair.start(0, python(PRELUDE + source))
    assert pair.run() == ["1 [] [(0, 0)]"]


def test_a_loop_that_polls_gets_its_event_and_finds_no_ring(pair):
    source = """
submit(context, request(FSYNC, new_file()))
while not events(context, seconds=0): pass
print(ctypes.c_uint.from_address(context + 16).value == 0xA10A10A1)
"""
    pair.start(0, python(PRELUDE + source))
    assert pair.run() == ["False"]


@pytest.mark.parametrize(
    ("source", "cause"),
    [
        ("submit(context, write(os.pipe()[1], b'a'))", "native AIO on a pipe"),
        (
            "signal.pthread_sigmask(signal.SIG_BLOCK, [14]); signal.alarm(1); events(context, mask=0)",
            "io_pgetevents to take a signal",
        ),
    ],
)
def test_what_is_not_emulated_is_refused(pair, source, cause):
    pair.start(0, python(PRELUDE + source))
    with pytest.raises(Stuck, match=cause):
        pair.run()
