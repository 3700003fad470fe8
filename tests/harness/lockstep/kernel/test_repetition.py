import os

import pytest

from harness.backends.processors.x86_64 import X86_64
from harness.backends.simulator.lockstep.environment import environment_in
from harness.backends.simulator.lockstep.kernel import go_code
from harness.backends.simulator.lockstep.kernel.abi import Call
from harness.backends.simulator.lockstep.kernel.seccomp import KERNEL
from tests.harness.lockstep.kernel.supervised import Supervised, needs_virtual_time, python

pytestmark = needs_virtual_time

CHANCE = """
    import _thread, ctypes, resource
    print("bytes", os.urandom(8), open("/dev/urandom", "rb", 0).read(8))
    print("hash", hash("text"))
    libc = ctypes.CDLL(None)
    libc.getauxval.restype = ctypes.c_void_p
    print("auxv", ctypes.string_at(libc.getauxval(25), 16))
    order = []
    def work(name):
        for _ in range(5):
            os.urandom(1)
            order.append(name)
    for name in "abc":
        _thread.start_new_thread(work, (name,))
    time.sleep(1)
    print("order", *order)
    machine = ctypes.create_string_buffer(112)
    libc.sysinfo(machine)
    print("facts", id(object()), time.time_ns(), time.process_time_ns(), time.thread_time_ns(), os.times())
    print("facts", resource.getrusage(resource.RUSAGE_SELF), machine.raw, os.sched_getaffinity(0), libc.sched_getcpu())
"""


def trace_of(seed):
    with Supervised(python(CHANCE), seed=seed) as supervised:
        supervised.run()
    assert supervised.ending == "exit code 0", supervised.lines
    return supervised


def test_the_seed_decides_all_that_a_program_sees():
    first, again, other = trace_of(1), trace_of(1), trace_of(2)
    assert (first.pieces, first.program.held_calls) == (again.pieces, again.program.held_calls)
    differing = [line.split()[0] for line in first.lines if line not in other.lines]
    assert differing[:4] == ["bytes", "hash", "auxv", "order"]


def test_a_pipeline_of_processes_repeats():
    script = "for n in 1 2 3; do (date +%N; od -An -N4 -tx4 /dev/urandom) & done | cat; wait"

    def pieces():
        with Supervised(["sh", "-c", script]) as supervised:
            assert len(supervised.run()) == 6
            return supervised.pieces

    assert pieces() == pieces() == pieces()


def test_the_directories_of_path_do_not_change_the_run(tmp_path, monkeypatch):
    source = """
        os.system("env true")
        print(time.process_time_ns(), sum(map(len, os.environ.values())), flush=True)
        os.execvp("sh", ["sh", "-c", "env date +%N; times"])
    """

    def trace_with(path):
        monkeypatch.setenv("PATH", path)
        environment = environment_in(tmp_path)
        with Supervised(python(source), environment=environment, calls={Call.NEWFSTATAT: lambda *_: KERNEL}) as run:
            run.run()
        assert run.ending == "exit code 0", run.lines
        return run.pieces, run.program.held_calls

    assert trace_with(os.defpath) == trace_with("".join(f"/missing/{number}/:" for number in range(150)) + os.defpath)


@pytest.mark.parametrize(
    ("reading", "end"), [("0f01f9", 8), ("0faee8 0f31", 10), ("90", None)], ids=["new", "old", "none"]
)
def test_the_cycle_counter_of_go_is_found_in_its_old_and_new_form(tmp_path, monkeypatch, reading, end):
    monkeypatch.setattr(go_code, "PROCESSOR", X86_64)
    (tmp_path / "program").write_bytes(b"Go\0\0\0" + bytes.fromhex(f"{reading} 48c1e220 4801d0 4889442408 c3"))
    assert go_code._places_in(tmp_path / "program").after_cycle_counter == end
