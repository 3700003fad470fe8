"""Which segment a reset hits, and which resets a swarm draws."""

import pytest
from msgspec.structs import replace

from faults.kinds import kind_of
from faults.kinds.lost_reply import LostReply
from faults.kinds.reset import Reset
from faults.resets import SPARED_NS, Resets
from faults.roles import Role
from faults.schedule import SECOND, compile_faults
from faults.swarm import Swarm

SERVER, CLIENT = 7000, 40000
SWARM = Swarm(resets=("reset", "lost-reply"))


def in_force(fault):
    resets = Resets()
    resets.apply("fault", fault)
    return resets


def test_one_reply_in_so_many_is_hit_and_no_request():
    resets = in_force(Reset(links=((0, 1), (1, 0)), at="reply", every=3))
    times = range(0, 6 * SPARED_NS, SPARED_NS)
    assert not any(resets.hits(now, (1, 0), CLIENT, SERVER) for now in times)
    assert [resets.hits(now, (0, 1), SERVER, CLIENT) for now in times] == [False, False, True] * 2
    assert resets.lift("fault")["bites"] == 2
    assert not resets.in_force


def test_a_prompt_retry_gets_through():
    resets = in_force(LostReply(nodes=(1,)))
    assert [resets.hits(now, (1, 1), SERVER, CLIENT) for now in (0, SPARED_NS - 1, SPARED_NS)] == [True, False, True]
    assert not resets.hits(SECOND, (1, 0), SERVER, CLIENT)
    assert not resets.hits(SECOND, (0, 0), SERVER, CLIENT)


def test_resets_take_no_other_fault_from_a_swarm():
    for seed in range(20):
        tables = list(SWARM.tables(nodes=3, seed=seed, load_s=5))
        without = list(replace(SWARM, resets=()).tables(nodes=3, seed=seed, load_s=5))
        assert tables[: len(without)] == without
        assert all(SWARM.start_s <= table.start_s and table.last_end_s < 4.001 for table in tables)


@pytest.mark.parametrize(
    ("allowed", "drawn"),
    [
        (("partition", "pause"), set()),
        (("pause", "link"), {"reset", "lost-reply"}),
        (("pause", "toxic"), {"reset", "lost-reply"}),
        (("pause", "reset"), {"reset"}),
    ],
)
def test_a_swarm_heeds_the_roles(allowed, drawn):
    roles = [Role(name="db", nodes=(0,), faults=allowed), Role(name="shop", nodes=(1, 2), faults=("pause",))]
    faults = []
    for seed in range(20):
        tables = list(SWARM.tables(nodes=3, seed=seed, load_s=5, roles=roles))
        faults += compile_faults(tables, nodes=3, regions=[""] * 3, seed=seed, load_ns=5 * SECOND, roles=roles)
    resets = [planned.fault for planned in faults if kind_of(planned.fault) in SWARM.resets]
    assert set(map(kind_of, resets)) == drawn
    for fault in resets:
        assert all(0 in link for link in fault.links) if isinstance(fault, Reset) else fault.nodes == (0,)
