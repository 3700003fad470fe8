"""Every type has a workload that plans what the mesh's type takes."""

from itertools import count, islice
from random import Random

import msgspec
import pytest

from harness.explain.event_words import request
from harness.plan.workloads import WORKLOADS
from harness.plan.workloads.workload import Shares
from knhk_mesh.crdt import TYPES


def test_the_mesh_and_the_workloads_have_the_same_types():
    assert set(WORKLOADS) == set(TYPES)


@pytest.mark.parametrize("name", WORKLOADS)
def test_a_workload_plans_every_action_of_its_type_with_an_argument_that_fits(name):
    workload = WORKLOADS[name]
    assert set(workload.writes) == set(TYPES[name].ACTIONS)
    shares = Shares(removes=0.3 if workload.removes else 0.0)
    drafts = list(islice(workload.operations(shares, Random(1), count()), 500))
    assert {action for action, _, _ in drafts} == {"read", *workload.writes}
    for action, value, seen in drafts:
        assert request(action, "cart", repr(value)), "the words for a schedule"
        if action == "read":
            assert value is None and seen is None
        elif seen is None:
            assert workload.writes[action].fits(value)
        else:
            assert workload.writes[action].from_read and value is None


@pytest.mark.parametrize("name", WORKLOADS)
def test_what_the_mesh_answers_to_a_read_has_the_shape_of_the_contract(name):
    msgspec.convert(TYPES[name]().value(), WORKLOADS[name].read.shape)
