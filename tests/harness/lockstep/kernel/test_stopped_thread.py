"""One thread stands still at a reading of the clock, while the others go on."""

import shutil
import subprocess
from statistics import mean

import pytest

from harness.backends.simulator.lockstep.kernel import stuck
from harness.backends.simulator.lockstep.kernel.stalls import ThreadStop
from harness.plan.scheduling import Scheduling
from tests.further_cases import nightly
from tests.harness.lockstep.kernel.supervised import Supervised, needs_virtual_time, python

pytestmark = needs_virtual_time

# A call through ctypes releases the GIL.  No other reading comes between the seconds 0.5 and 2.
TWO_THREADS = """
    import _thread, ctypes, select
    read_clock, done = ctypes.CDLL(None).time, []
    def reader():
        time.sleep(1)
        read_clock(None)
        done.append(elapsed())
    _thread.start_new_thread(reader, ())
    time.sleep(2)
    print("other", elapsed())
    while not done:
        {wait}
    print("reader", done[0])
"""


def stop_between(supervised, start_s, end_s, readings=1):
    stop = ThreadStop(readings)
    supervised.at(start_s, supervised.program.stop_thread, stop)
    supervised.at(end_s, supervised.program.release_thread, stop)
    return stop


@pytest.mark.parametrize("wait", ["time.sleep(0.1)", "time.monotonic()", "pass"])
def test_the_others_go_on_and_may_spin(wait):
    with Supervised(python(TWO_THREADS.format(wait=wait))) as supervised:
        stop = stop_between(supervised, 0.5, 4.5)
        assert supervised.run() == ["other 2.0", "reader 4.5"]
    assert stop.has_hit


def test_a_loop_that_counts_is_refused_with_a_word_about_the_pause(monkeypatch):
    monkeypatch.setattr(stuck, "COMPUTING_MAX_S", 0.2)
    with Supervised(python(TWO_THREADS.format(wait="start += 1"))) as supervised:
        stop_between(supervised, 0.5, 4.5)
        with pytest.raises(stuck.Stuck, match="a pause had stopped one thread"):
            supervised.run()


@pytest.mark.parametrize(("pause_ends_s", "goes_on_s"), [(3, 4.0), (5, 5.0)])
def test_the_thread_waits_for_the_later_of_a_stop_and_a_pause(pause_ends_s, goes_on_s):
    with Supervised(python(TWO_THREADS.format(wait="time.sleep(0.1)"))) as supervised:
        stop_between(supervised, 0.5, 4)
        supervised.at(2.5, supervised.program.pause)
        supervised.at(pause_ends_s, supervised.program.resume)
        assert supervised.run()[-1] == f"reader {goes_on_s}"


def test_a_stop_that_meets_no_reading_has_no_effect():
    with Supervised(python(TWO_THREADS.format(wait="time.sleep(0.1)"))) as supervised:
        stop = stop_between(supervised, 0.5, 0.9)
        assert supervised.run() == ["other 2.0", "reader 1.0"]
    assert not stop.has_hit


@pytest.mark.parametrize(("readings", "stall_share"), [(20, 0.05), (5000, 0)])
def test_the_mean_of_the_drawn_reading(readings, stall_share):
    source = """
        for second in range(1, 101):
            sys.stdin.readline()
            count = 1
            while time.monotonic() < start + second + 0.8:
                count += 1
            print(count)
    """
    with Supervised(python(source)) as supervised:
        supervised.program.set_scheduling(Scheduling(clock_stall_share=stall_share))
        for second in range(1, 101):
            stop_between(supervised, second, second + 0.9, readings)
            supervised.at(second + 0.1, supervised.give, b"\n")
        counts = [int(line) for line in supervised.run(101)]
    assert 0.7 * readings < mean(counts) < 1.4 * readings


COLLECTING_IN_GO = """
package main

import (
    "runtime"
    "time"
)

func main() {
    for worker := 0; worker < 3; worker++ {
        go func() {
            for {
                time.Sleep(20 * time.Millisecond)
                time.Now()
            }
        }()
    }
    for round := 0; round < 10; round++ {
        time.Sleep(50 * time.Millisecond)
        runtime.GC()
    }
    println("done")
}
"""


@pytest.mark.skipif(not shutil.which("go"), reason="needs Go")
@pytest.mark.parametrize("seeds", [range(2), *nightly(range(2, 6))])
def test_the_runtime_of_go_waits_for_a_stopped_thread_and_is_not_refused(tmp_path, seeds):
    (tmp_path / "collecting.go").write_text(COLLECTING_IN_GO)
    subprocess.run(["go", "build", "collecting.go"], cwd=tmp_path, check=True)
    for seed in seeds:
        environment = {"GOMAXPROCS": "4" if seed % 2 else "1"}
        with Supervised([str(tmp_path / "collecting")], seed=seed, environment=environment) as supervised:
            stop = stop_between(supervised, 0.1, 2.6, readings=50)
            assert supervised.run(10) == ["done"]
        assert stop.has_hit
