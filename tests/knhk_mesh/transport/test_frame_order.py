"""Frames keep their order also when several wait in the queue of a link."""

from __future__ import annotations

import asyncio

from tests.knhk_mesh.transport.members import PATIENT, full_mesh, started, until


def test_frames_of_one_turn_of_the_event_loop_arrive_in_order(kind):
    frames = [bytes([number]) for number in range(10)]

    async def run():
        one, two = full_mesh(kind, 2, **PATIENT)
        async with started(one, two):
            await until(one.connected)
            assert all(one.send(1, frame) for frame in frames)
            await until(lambda: len(two.got) == len(frames))
            assert [frame for _, frame in two.got] == frames

    asyncio.run(run())
