"""A thread that spins lets the others run, and the run repeats.  A loop that does not end is named with its stack."""

import shutil
import subprocess
from pathlib import Path

import pytest

from harness.backends.processors import PROCESSOR
from harness.backends.simulator.lockstep.kernel import spin_waits, stuck, watchdog
from harness.backends.simulator.lockstep.kernel.program import Stuck
from harness.backends.simulator.lockstep.kernel.spins import parking
from tests.further_cases import nightly
from tests.harness.lockstep.kernel.supervised import Supervised, needs_virtual_time, output_of

pytestmark = [needs_virtual_time, pytest.mark.skipif(PROCESSOR.parking_call_at is None, reason="it is only for x86-64")]
FINISHED_AFTER_US = 30_000
JAVA = """
public class Spin {
    static volatile boolean done;
    static int next(int place) { return (place + 1) % 3; }
    static int await() { int place = 0; while (!done) place = next(place); return place; }
    static void count() { for (long rounds = 0; rounds >= 0 && !done; rounds++) {} }
    public static void main(String[] words) throws Exception {
        if (words[0].equals("counts")) count();
        for (int round = 0; round < 3; round++) {
            done = false;
            new Thread(() -> { java.util.concurrent.locks.LockSupport.parkNanos(30_000_000); done = true; }).start();
            System.out.println(await() + " " + System.nanoTime());
        }
    }
}
"""
GO = """
package main

import ("fmt"; "os"; "sync/atomic"; "time")

var done, rounds int32

//go:noinline
func await(step int32) { for atomic.LoadInt32(&done) == 0 { rounds = 3*rounds + step } }

func main() {
    go func() { time.Sleep(30 * time.Millisecond); atomic.StoreInt32(&done, 1) }()
    if os.Args[1] == "counts" { await(1) } else { await(0) }
    fmt.Println(time.Now().UnixNano())
}
"""


def built(directory, *command):
    if not shutil.which(command[0]):
        pytest.skip(f"{command[0]} is not installed")
    subprocess.run(command, cwd=directory, check=True, timeout=300)
    return str(directory / "spins")


@pytest.fixture(scope="module")
def in_c(tmp_path_factory):
    source = Path(__file__).with_name("spins.c")
    return built(tmp_path_factory.mktemp("c"), "gcc", "-O1", "-pthread", "-o", "spins", source)


@pytest.fixture(scope="module")
def in_go(tmp_path_factory):
    directory = tmp_path_factory.mktemp("go")
    (directory / "spins.go").write_text(GO)
    return built(directory, "go", "build", "-o", "spins", "spins.go")


@pytest.fixture(scope="module")
def in_java(tmp_path_factory):
    directory = tmp_path_factory.mktemp("java")
    (directory / "Spin.java").write_text(JAVA)
    built(directory, "javac", "Spin.java")
    return [shutil.which("java"), "-Xmx32m", "-XX:-UsePerfData", "-cp", str(directory)]


def repeated_output_of(command, monkeypatch):
    """The second run looks at other moments."""
    lines = output_of(command)
    monkeypatch.setattr(watchdog, "OWN_TICKS_MIN", 7)
    assert output_of(command) == lines
    return lines


def refusal_of(command, monkeypatch, *, computing_s=0.3):
    monkeypatch.setattr(stuck, "COMPUTING_MAX_S", computing_s)
    monkeypatch.setattr(watchdog, "STEPS_MAX", 2000)
    with Supervised(command) as supervised, pytest.raises(Stuck) as refusal:
        supervised.run()
    return str(refusal.value)


@pytest.mark.parametrize(
    "way",
    [
        "flag",
        "flag_under_a_lock",
        "signal_handler",
        "other_process",
        "blocked_signals",
        "until_the_end",
        "keeps_tallies",
    ],
)
def test_a_spin_ends_when_its_memory_changes_and_repeats_exactly(in_c, way, monkeypatch):
    ended_us = int(repeated_output_of([in_c, way], monkeypatch)[-1].removeprefix("ended "))
    assert FINISHED_AFTER_US <= ended_us < FINISHED_AFTER_US + 1000


@pytest.mark.parametrize("way", ["computes_in_memory", "computes_in_vector_registers", *nightly("compares_in_memory")])
def test_a_computation_is_searched_but_never_parked(in_c, way, monkeypatch):
    searches, search = [], parking.Parking.park_if_spinning
    monkeypatch.setattr(parking.Parking, "park_if_spinning", lambda *given: searches.append(search(*given)))
    monkeypatch.setattr(stuck, "COMPUTING_MAX_S", 60)
    assert int(output_of([in_c, way])[0].removeprefix("ended ")) < 1000
    assert set(searches) == {False}


@pytest.mark.parametrize(
    ("way", "cause"),
    [
        ("never_ends", "has spun for 2 virtual seconds"),
        ("counts", "has computed for"),
        ("reads_cycles", "has computed for"),
        ("reads_the_clock", "keeps reading the clock"),
    ],
)
def test_a_loop_that_does_not_end_or_repeat_is_named_with_its_stack(in_c, way, cause, monkeypatch):
    message = refusal_of([in_c, way], monkeypatch)
    assert cause in message
    assert message.startswith('the thread "spins" of spins ')
    assert f" {way} < main" in message


def test_a_pause_does_not_count_as_spinning(in_c, monkeypatch):
    monkeypatch.setattr(spin_waits, "SPINNING_MAX_NS", 10**8)
    with Supervised([in_c, "signal_handler"]) as supervised:
        supervised.at(0.01, supervised.program.pause)
        supervised.at(10, supervised.program.resume)
        supervised.run()
    assert supervised.ending == "exit code 0"


def test_go_preempts_a_goroutine_that_spins(in_go, monkeypatch):
    assert repeated_output_of([in_go, "waits"], monkeypatch)


def test_a_goroutine_that_counts_is_named(in_go, monkeypatch):
    assert "main.await (spins.go:9) < main.main" in refusal_of([in_go, "counts"], monkeypatch)


@pytest.mark.parametrize(
    "flag", ["-XX:+TieredCompilation", *nightly("-XX:TieredStopAtLevel=1", "-XX:TieredStopAtLevel=3")]
)
def test_java_spins_although_the_jvm_counts_the_rounds(in_java, flag, monkeypatch):
    assert len(repeated_output_of([*in_java, flag, "Spin", "waits"], monkeypatch)) == 3


@pytest.mark.nightly
def test_a_java_thread_that_counts_is_named(in_java, monkeypatch):
    message = refusal_of([*in_java, "Spin", "counts"], monkeypatch, computing_s=1)
    assert message.startswith('the thread "main" of java ')
    assert "its stack: Spin.count (Spin.java:6) < Spin.main" in message
