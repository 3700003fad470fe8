"""How the calls of an adapter's client become outcomes."""

import asyncio
import threading

import pytest

from harness.backends.backend import Op
from harness.backends.namespaces.doctor import remedy
from harness.subjects.adapter.adapter import Refused, arguments_of
from harness.subjects.adapter.backoff import ERROR_PAUSE_MAX_S, LATE_PAUSE_MAX_S, Backoff
from harness.subjects.adapter.clients import Clients
from harness.support.errors import BadInput
from tests.harness.namespaces.servers_here import a_server


class Blocking:
    def __init__(self, node):
        self.calls = 0

    def act(self, error=None):
        self.calls += 1
        if error:
            raise error
        return self.calls

    def hang(self, released):
        released.wait()


class Async(Blocking):
    async def open(self):
        self.loop = asyncio.get_running_loop()

    async def act(self, error=None):
        assert self.loop is asyncio.get_running_loop()
        return super().act(error)

    async def hang(self, released):
        await asyncio.Event().wait()


@pytest.mark.parametrize("kind", [Blocking, Async])
def test_a_client_is_replaced_only_after_an_unknown_outcome(kind):
    async def calls():
        invoke, released = Clients(kind, None).invoke, threading.Event()
        assert await invoke("a", "act", [Refused("no")], 30) == ("fail", "no")
        assert await invoke("a", "act", [], 30) == ("ok", 2)
        assert await invoke("b", "act", [], 30) == ("ok", 1)
        assert (await invoke("a", "act", [ConnectionResetError()], 30))[0] == "info"
        assert await invoke("a", "act", [], 30) == ("ok", 1)
        late = await invoke("a", "hang", [released], 0.01)
        released.set()
        assert late == ("info", "time-out")
        assert await invoke("a", "act", [], 30) == ("ok", 1)

    asyncio.run(calls())


def test_an_operation_without_a_connection_has_failed():
    class Unreachable(Blocking):
        def __init__(self, node):
            raise ConnectionRefusedError

    assert asyncio.run(Clients(Unreachable, None).invoke("a", "act", [], 30))[0] == "fail"


@pytest.mark.parametrize("slow_step", ["__init__", "open", "open, with an async close", "async open"])
def test_a_client_that_connects_after_its_time_out_is_closed_once_and_not_before(slow_step):
    released, closed, steps = threading.Event(), threading.Event(), []

    def connect(self, node=None):
        released.wait()
        steps.append("connected")

    async def connect_async(self):
        try:
            await asyncio.Event().wait()
        finally:
            steps.append("cancelled")

    def close(self):
        steps.append("closed")
        closed.set()

    async def close_async(self):
        close(self)

    methods = {
        "__init__": {"__init__": connect, "close": close},
        "open": {"open": connect, "close": close},
        "open, with an async close": {"open": connect, "close": close_async},
        "async open": {"open": connect_async, "close": close_async},
    }[slow_step]

    async def calls():
        clients = Clients(type("Slow", (Blocking,), methods), None)
        outcome = await clients.invoke("a", "act", [], 0.05)
        await asyncio.sleep(0.01)  # a close that comes too early has its turn here
        released.set()
        await asyncio.to_thread(closed.wait, 30)
        return outcome

    assert asyncio.run(calls()) == ("fail", "no client: time-out")
    assert steps in (["connected", "closed"], ["cancelled", "closed"])


def test_few_clients_wait_for_a_silent_server_and_they_keep_nobody_from_it_afterwards():
    released, hanging = threading.Event(), []

    class Client(Blocking):
        is_silent = True

        def __init__(self, node):
            super().__init__(node)
            if self.is_silent:
                hanging.append(self)
                released.wait()

    async def calls():
        invoke = Clients(Client, None).invoke
        for _ in range(20):
            await asyncio.gather(*(invoke(name, "act", [], 0.01) for name in "abcdefgh"))
        Client.is_silent = False
        return await asyncio.gather(*(invoke(name, "act", [], 30) for name in "abcdefgh"))

    try:
        assert asyncio.run(calls()) == [("ok", 1)] * 8
    finally:
        released.set()
    assert len(hanging) < 40  # of 160 operations


def test_the_pause_after_errors_doubles_up_to_a_limit_and_ends_with_a_success():
    backoff, pauses = Backoff(), []
    for attempt in range(2000):
        backoff.began(attempt, 0)
        backoff.ended(attempt, 0, connected=False)
        pauses.append(backoff.wait_s(0))
    assert pauses[:3] == [0.02, 0.04, 0.08]
    assert pauses[-1] == ERROR_PAUSE_MAX_S
    backoff.ended("another", 0, connected=True)
    assert backoff.wait_s(0) == 0


def test_clients_connect_one_at_a_time_only_while_others_are_late():
    backoff = Backoff()
    for attempt in range(100):
        assert backoff.wait_s(0) == 0
        backoff.began(attempt, 0)
    for attempt in range(100):
        backoff.timed_out(attempt)
    backoff.began("after the fault", 1)
    assert backoff.wait_s(1) == LATE_PAUSE_MAX_S
    backoff.ended("after the fault", 1, connected=True)
    assert backoff.wait_s(1) == 0


def test_a_method_gets_the_object_and_the_value():
    assert arguments_of(Op("k", "register", "cas", [None, 2], spread=True)) == ["k", None, 2]
    assert arguments_of(Op("k", "gset", "add", 0)) == ["k", 0]
    assert arguments_of(Op("", "", "members")) == []


@pytest.mark.parametrize("line", ['offers = ["events"]', 'takes = ["batches"]', "start_s = 0"])
def test_a_key_that_an_adapter_cannot_serve_is_refused(tmp_path, line):
    with pytest.raises(BadInput, match=f"subject.toml: line 4: {line.split()[0]}: "):
        a_server(tmp_path, toml=line)


def test_doctor_names_the_setting_that_forbids_namespaces(tmp_path):
    (tmp_path / "kernel").mkdir()
    (tmp_path / "kernel/apparmor_restrict_unprivileged_userns").write_text("1\n")
    assert remedy(tmp_path).endswith("sysctl kernel.apparmor_restrict_unprivileged_userns=0")
