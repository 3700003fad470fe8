"""A kill asks for its proof while the end of an overlapping pause restarts the node."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from harness.backends.real.answers import NoAnswer
from harness.backends.real.node_states import NodeStates


@pytest.mark.parametrize("step", ["is_empty", "restart"])
def test_the_kill_is_proven_at_each_step_of_the_restart(step):
    hosts = AsyncMock(ended=Mock(return_value=None), life=Mock(side_effect=["old", "new"]), is_empty=Mock())
    hosts.note_start = Mock()
    hosts.machines = hosts
    hosts.control.status.side_effect = NoAnswer("dead")
    states = NodeStates(hosts, before_kill=AsyncMock(), before_restart=Mock())
    proofs = []
    getattr(hosts, step).side_effect = lambda node: proofs.append(states.death_was_observed(node))

    async def overlap():
        await states.pause("pause", 0)
        await states.kill("kill", 0, wipe=False)
        await states.release("kill", 0)
        await states.release("pause", 0)

    asyncio.run(overlap())
    assert proofs[0] and not states.is_stopped(0)
