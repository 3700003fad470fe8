"""The requests of `Mesh` at their documented limits, what they return, and what they do while the disk is slow."""

import asyncio
import threading
from contextlib import contextmanager

import pytest

import knhk_mesh
from knhk_mesh.process.storage import Storage
from tests.embedded import nodes, run, until
from tests.waiting import PATIENCE_S

WAITING_MAX = 1024


@pytest.fixture
def lone(tmp_path):
    """A node without seeds, which has not started."""
    return nodes(tmp_path, 1, transport="tcp")[0]


@pytest.fixture
def stalled_disk(monkeypatch):
    """A context manager in which no append to a journal ends.  It yields an event that is set when one waits."""
    append = Storage.append

    @contextmanager
    def stall():
        is_waiting, may_go_on = threading.Event(), threading.Event()

        def append_later(self, records):
            is_waiting.set()
            assert may_go_on.wait(PATIENCE_S)
            append(self, records)

        monkeypatch.setattr(Storage, "append", append_later)
        try:
            yield is_waiting
        finally:
            may_go_on.set()

    return stall


async def let_tasks_begin():
    for _ in range(5):
        await asyncio.sleep(0)


def large_adds(count):
    """With its operation, each of these elements takes a little more than 1 KiB."""
    return [("s", "gset", "add", f"{number:1024}") for number in range(count)]


# Each has a request at the limit, and one just beyond it.  An "é" has two bytes.
LIMITS = {
    "name": ([("é" * 128, "gset", "add", 1)], [("é" * 128 + "x", "gset", "add", 1)]),
    "string": ([("s", "gset", "add", "é" * 512)], [("s", "gset", "add", "é" * 512 + "x")]),
    "greatest-integer": ([("s", "gset", "add", 2**63 - 1)], [("s", "gset", "add", 2**63)]),
    "least-integer": ([("s", "gset", "add", -(2**63))], [("s", "gset", "add", -(2**63) - 1)]),
    "greatest-amount": ([("n", "pncounter", "decrement", 2**53)], [("n", "pncounter", "decrement", 2**53 + 1)]),
    "least-amount": ([("n", "gcounter", "increment", 1)], [("n", "gcounter", "increment", 0)]),
    "operations": ([("n", "gcounter", "increment", 1)] * 1024, [("n", "gcounter", "increment", 1)] * 1025),
    "batch-bytes": (large_adds(31), large_adds(32)),
}


@pytest.mark.parametrize("limit", LIMITS)
def test_a_write_at_a_limit_is_kept_and_one_beyond_it_is_refused(lone, limit):
    within, beyond = LIMITS[limit]
    name, kind, _, _ = within[0]

    async def program():
        async with lone:
            empty = await lone.read_versioned(name, kind)
            with pytest.raises(knhk_mesh.InvalidRequest):
                await lone.write_batch(beyond)
            assert await lone.read_versioned(name, kind) == empty
            await lone.write_batch(within)
            value = await lone.read(name, kind)
            assert value != empty.value
        async with lone:
            assert await lone.read(name, kind) == value

    run(program())


def test_one_name_with_two_types_is_two_objects(lone):
    async def program():
        async with lone:
            await lone.write_batch([("tags", "orset", "add", "blue"), ("tags", "gset", "add", "green")])
            return [await lone.read("tags", kind) for kind in ("orset", "gset", "rwset", "lwwregister")]

    assert run(program()) == [["blue"], ["green"], [], None]


def test_a_versioned_read_names_only_the_newest_commits(lone):
    async def program():
        async with lone:
            assert (await lone.read_versioned("s", "gset")).visible == ()
            for element in (1, 2):
                written = await lone.write("s", "gset", "add", element)
            read = await lone.read_versioned("s", "gset")
            assert (read.value, read.visible) == ([1, 2], (written.commit,))

    run(program())


def test_a_slow_watcher_skips_values_and_gets_the_newest(lone):
    async def program():
        async with lone:
            values = lone.watch("n", "gcounter")
            assert await anext(values) == 0
            for _ in range(3):
                await lone.write("n", "gcounter", "increment", 1)
            following = asyncio.ensure_future(anext(values, "ended"))
            await let_tasks_begin()
            await lone.read("n", "gcounter")  # answered after the watcher's read
        return await following

    assert run(program()) == 3


def test_a_write_returns_only_when_the_disk_has_it(lone, stalled_disk):
    async def program():
        async with lone:
            await lone.write("s", "gset", "add", 1)
            with stalled_disk() as is_waiting:
                writing = asyncio.create_task(lone.write("s", "gset", "add", 2))
                await until(is_waiting.is_set)
                await let_tasks_begin()
                assert not writing.done()
            await writing

    run(program())


def test_writes_beyond_those_that_may_wait_for_the_disk_are_refused_and_not_written(lone, stalled_disk):
    async def program():
        async with lone:
            with stalled_disk():
                writes = [asyncio.create_task(lone.write("s", "gset", "add", one)) for one in range(WAITING_MAX + 1)]
                await let_tasks_begin()
            results = await asyncio.gather(*writes, return_exceptions=True)
            assert {type(result) for result in results} == {knhk_mesh.Written, knhk_mesh.Overloaded}
            written = [one for one, result in enumerate(results) if isinstance(result, knhk_mesh.Written)]
            assert await lone.read("s", "gset") == written

    run(program())


def test_waits_beyond_the_limit_are_refused_and_a_cancelled_one_makes_room(tmp_path):
    async def begin_waits(mesh, count):
        waits = [asyncio.create_task(mesh.wait_until_caught_up()) for _ in range(count)]
        await let_tasks_begin()
        await mesh.read("s", "gset")  # answered after each refusal
        await let_tasks_begin()
        refusals = [type(wait.exception()) for wait in waits if wait.done()]
        for wait in waits:
            wait.cancel()
        await asyncio.wait(waits)
        return refusals

    async def program():
        async with nodes(tmp_path, 2, transport="tcp")[1] as mesh:  # its seed does not run, so no wait ends
            await mesh.read("s", "gset")  # answered when the disk has the records of the start
            assert await begin_waits(mesh, WAITING_MAX + 1) == [knhk_mesh.Overloaded]
            assert await begin_waits(mesh, 1) == []

    run(program())


def test_a_stop_finishes_open_writes_and_refuses_new_ones(lone, stalled_disk, monkeypatch):
    async def program():
        async with lone:
            await lone.read("s", "gset")
            with stalled_disk() as is_waiting:
                early = asyncio.create_task(lone.write("s", "gset", "add", "early"))
                await until(is_waiting.is_set)
                stopping = asyncio.create_task(lone.stop())
                await let_tasks_begin()
                late = asyncio.create_task(lone.write("s", "gset", "add", "late"))
                await let_tasks_begin()
            await asyncio.gather(early, stopping)
            with pytest.raises(knhk_mesh.NotRunning):
                await late
        async with lone:
            return await lone.read("s", "gset")

    monkeypatch.setattr("knhk_mesh.process.server.DRAIN_S", PATIENCE_S)
    assert run(program()) == ["early"]


def test_only_the_errors_that_allow_a_retry_are_refusals():
    public = {name: getattr(knhk_mesh, name) for name in knhk_mesh.__all__}
    errors = {name: one for name, one in public.items() if isinstance(one, type) and issubclass(one, Exception)}
    assert all(issubclass(error, knhk_mesh.MeshError) for error in errors.values())
    refusals = {name for name, error in errors.items() if issubclass(error, knhk_mesh.Refused)}
    assert refusals == {"Refused", "InvalidRequest", "NoQuorum", "VotersDiffer", "NoPeers", "Overloaded", "NotRunning"}
    assert issubclass(knhk_mesh.VotersDiffer, knhk_mesh.NoQuorum)
