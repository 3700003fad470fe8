"""Asyncio programs on macOS.  On Linux, the simulator's process runs under the imitation of that system."""

import socket
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest

from harness.backends.simulator.aio import launcher
from harness.support.errors import BadInput
from tests.further_cases import nightly
from tests.harness.aio.programs_here import a_program, run_alone, starting_with

pytestmark = pytest.mark.usefixtures("children_like_macos")
HERE = Path(__file__).parent
NATIVE_THREAD = """
import ctypes, posix
libc = ctypes.CDLL(None)
libc.pthread_create(ctypes.byref(ctypes.c_void_p()), None, libc.pause, None)
"""


@pytest.mark.parametrize(
    ("command", "validity"), [("F_FULLFSYNC", "valid"), *nightly(("85", "valid")), ("F_GETFL", "invalid")]
)
def test_fcntl_syncs_files_and_directories(tmp_path, command, validity):
    sync = f"\nfrom fcntl import *\ndef sync(file): fcntl(file, {command})\n"
    source = (HERE / "stored_set.py").read_text().replace("os.fsync", "sync") + sync
    power_loss = {"fault": "kill", "nodes": [0], "disk": "lose-unsynced", "start_s": 1, "duration_s": 0.05}
    subject = a_program(tmp_path, source, toml='options.omit = ""')
    assert run_alone(subject, faults=[power_loss], load={"duration_s": 1.2}).verdict.validity == validity


def test_kqueue_proxies_and_keepalive(tmp_path):
    source = (HERE / "macos_scenes.py").read_text() + starting_with("play_all()")
    verdict = run_alone(a_program(tmp_path, source)).verdict
    assert verdict.validity == "valid", verdict


def test_another_filter_of_kqueue_is_refused(tmp_path):
    line = "import select; select.kqueue().control([select.kevent(1, select.KQ_FILTER_TIMER)], 0)"
    with pytest.raises(BadInput, match=r"adapter\.py:3 asks kqueue"):
        run_alone(a_program(tmp_path, starting_with(line)))


@pytest.mark.parametrize("starts_thread", [False, True])
def test_a_library_that_starts_a_native_thread_is_imported_after_the_fork(tmp_path, starts_thread):
    library = NATIVE_THREAD if starts_thread else "import posix\n"
    (tmp_path / "library.py").write_text(library + "importer = posix.getpid()\n")
    source = "import library, posix\n" + starting_with(
        f"assert (library.importer == posix.getpid()) is {starts_thread}"
    )
    verdict = run_alone(a_program(tmp_path, source, toml='shared_modules = ["library"]')).verdict
    assert verdict.validity == "valid", verdict


def test_the_sender_of_a_socket_waits_until_it_has_arrived():
    ours, theirs = socket.socketpair()
    with ThreadPoolExecutor() as threads, ours, theirs, socket.socket() as sent:
        answer = threads.submit(launcher._hand_over, ours, b"f", [sent.fileno()])
        assert wait([answer], 0.02).not_done
        theirs.send(b"x")
        assert answer.result() == b"x"
