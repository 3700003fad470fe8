"""What the flawed commits assume of the mesh."""

from faults.byzantine.flaws import commits
from knhk_mesh.crdt import TYPES
from knhk_mesh.crdt.element import ELEMENT_BYTES_MAX


def test_flawed_commits_know_each_type_and_the_longest_element():
    assert {name: kind.ACTIONS[0] for name, kind in TYPES.items()} == commits.ACTIONS
    assert commits.ELEMENT_BYTES_MAX == ELEMENT_BYTES_MAX
