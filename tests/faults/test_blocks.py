"""Blocks are the same links as the list that they replace."""

from random import Random

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from checkers import history
from checkers.evidence.link_set import LinkSet
from faults.blocks import LinkBlocks, as_blocks
from faults.grudges import GRUDGES
from faults.kinds.cut import Cut

EVERY_LINK = tuple((source, target) for source in range(6) for target in range(6) if source != target)
LINKS = st.sets(st.sampled_from(EVERY_LINK), min_size=1).map(sorted).map(tuple)


@given(LINKS)
def test_blocks_have_the_same_links_in_a_plan_and_in_a_history(links):
    stored = msgspec.json.encode(as_blocks(links))
    in_plan = msgspec.json.decode(stored, type=LinkBlocks)
    in_history = msgspec.json.decode(stored, type=history.LinkBlocks)
    for form in (in_plan, in_history, LinkSet.of(in_history, among=range(6)), LinkSet.of(links, among=range(6))):
        assert tuple(form) == links
        assert len(form) == len(links)
        assert tuple(link for link in EVERY_LINK if link in form) == links
        assert (2, 2) not in form
    assert Cut(links=in_plan).touches() == Cut(links=links).touches()


@pytest.mark.parametrize(("shape", "blocks"), [("halves", 2), ("bridge", 2), ("isolate-one", 2), ("one-way", 1)])
def test_each_side_of_a_partition_is_one_block(shape, blocks):
    assert len(as_blocks(GRUDGES[shape](range(20), Random(1))).blocks) == blocks


def test_all_links_are_one_block():
    assert len(as_blocks(EVERY_LINK).blocks) == 1


@pytest.mark.parametrize(
    ("blocks", "problem"),
    [
        ([], "at least one"),
        ([([0], [0])], "at least one"),
        ([([0], [])], "one source and one target"),
        ([([0], [1]), ([0], [2])], "a source at most once"),
        ([([0], [1, 1])], "each target at most once"),
        ([([0], [-1])], "numbered from 0"),
    ],
)
def test_wrong_blocks_are_refused(blocks, problem):
    tables = [{"sources": sources, "targets": targets} for sources, targets in blocks]
    with pytest.raises(msgspec.ValidationError, match=problem):
        msgspec.convert({"fault": "cut", "links": {"blocks": tables}}, Cut)
