"""What the threads of a supervised program wait for, and the stacks that its runtime gives."""

import shutil
import subprocess

import pytest

from harness.backends.simulator.lockstep.kernel.stack_texts import with_python_places
from harness.backends.simulator.lockstep.kernel.stalls import ThreadStop
from harness.backends.simulator.view import Waiter
from tests.further_cases import nightly
from tests.harness.lockstep.kernel.supervised import SECOND, Supervised, needs_virtual_time, python

pytestmark = needs_virtual_time
WAITS = """
import select, threading
lock = threading.Lock()
lock.acquire()
threading.Thread(target=lock.acquire, daemon=True).start()
threading.Thread(target=time.sleep, args=[5]).start()
epoll = select.epoll()
epoll.register(0, select.EPOLLIN)
epoll.poll(2)
print(elapsed())
"""
GO = """
package main

import (
    "sync"
    "time"
)

func wantsTheMutex(mutex *sync.Mutex) { mutex.Lock() }

func readsTheClock() {
    for {
        time.Sleep(20 * time.Millisecond)
        for i := 0; i < 1000; i++ { time.Now() }
    }
}

func main() {
    var mutex sync.Mutex
    mutex.Lock()
    go wantsTheMutex(&mutex)
    go readsTheClock()
    time.Sleep(time.Hour)
}
"""
JAVA = """
public class Stuck {
    static final Object monitor = new StringBuilder();

    static void wantsTheMonitor() { synchronized (monitor) { } }

    public static void main(String[] arguments) throws Exception {
        synchronized (monitor) {
            new Thread(Stuck::wantsTheMonitor, "a thread with a long name").start();
            while (true) {
                Thread.sleep(20);
                for (int i = 0; i < 1000; i++) System.nanoTime();
            }
        }
    }
}
"""
PY_SPY = """Process 7: python3 node.py
Python v3.11.7 (/usr/bin/python3.11)

Thread 8 (idle): "gossip"
    wait (/usr/lib/python3.11/threading.py:320)
    gossip (/srv/app/node.py:12)
    run (/usr/lib/python3.11/threading.py:975)
"""


def view_at(supervised, seconds, *, asks_runtimes):
    supervised.at(seconds, list)
    supervised.run(seconds)
    return supervised.program.view_threads(list, asks_runtimes=asks_runtimes)


def test_each_thread_has_its_call_its_descriptors_and_its_deadline_and_goes_on():
    with Supervised(python(WAITS)) as supervised:
        polls, locks, sleeps = view_at(supervised, 1, asks_runtimes=False).waiters
        assert supervised.run() == ["2.0"]
    assert (polls.on, round(polls.left_ns / SECOND)) == (["standard input"], 1)
    assert "epoll" in polls.doing
    assert locks.futex
    assert locks.left_ns is None
    assert round(sleeps.left_ns / SECOND) == 4


def test_native_code_has_no_stacks_and_says_so():
    with Supervised([shutil.which("sleep"), "5"]) as supervised:
        view = view_at(supervised, 1, asks_runtimes=True)
    assert (len(view.waiters), view.stacks) == (1, "")
    assert view.notes == ["no stacks of sleep: only Go, the JVM and Python can give them"]


def test_python_names_the_tool_that_it_needs(monkeypatch):
    with Supervised(python(WAITS)) as supervised:
        monkeypatch.setenv("PATH", "/nonexistent")
        (note,) = view_at(supervised, 1, asks_runtimes=True).notes
    assert "py-spy" in note


def test_the_place_of_a_python_thread_is_outside_the_standard_library():
    (waiter,) = with_python_places([Waiter("thread", "python3", "busy", id=8)], PY_SPY)
    assert (waiter.name, waiter.place) == ("gossip", "gossip (node.py:12)")


@pytest.mark.skipif(not shutil.which("go"), reason="needs Go")
def test_go_shows_a_wait_for_a_mutex_and_the_goroutine_of_a_stopped_thread(tmp_path):
    (tmp_path / "stuck.go").write_text(GO)
    subprocess.run(["go", "build", "stuck.go"], cwd=tmp_path, check=True)
    with Supervised([str(tmp_path / "stuck")], environment={"GOMAXPROCS": "4"}) as supervised:
        supervised.at(0.5, supervised.program.stop_thread, ThreadStop(500))
        view = view_at(supervised, 1, asks_runtimes=True)
    unusual = {waiter.place or waiter.doing for waiter in view.waiters if waiter.is_unusual}
    assert unusual == {"stopped by a pause", "main.wantsTheMutex (stuck.go:9)", "main.readsTheClock (stuck.go:14)"}
    assert "sync.(*Mutex).Lock" in view.stacks


@pytest.mark.skipif(not shutil.which("javac"), reason="needs Java")
@pytest.mark.parametrize("has_stopped_thread", [True, *nightly(False)])
def test_the_jvm_shows_who_holds_a_monitor(tmp_path, has_stopped_thread):
    (tmp_path / "Stuck.java").write_text(JAVA)
    subprocess.run(["javac", "Stuck.java"], cwd=tmp_path, check=True)
    with Supervised([shutil.which("java"), "-XX:-UsePerfData", "Stuck"], directory=tmp_path) as supervised:
        if has_stopped_thread:
            supervised.at(1.5, supervised.program.stop_thread, ThreadStop(500))
        view = view_at(supervised, 2, asks_runtimes=True)
    by_name = {waiter.name: waiter for waiter in view.waiters}
    blocked = by_name["a thread with a long name"]
    assert blocked.place == "Stuck.wantsTheMonitor (Stuck.java:5)"
    assert blocked.on == ["the monitor of a java.lang.StringBuilder, which main holds"]
    assert (by_name["main"].doing == "stopped by a pause") == has_stopped_thread
    assert by_name["main"].place.startswith("Stuck.main")
