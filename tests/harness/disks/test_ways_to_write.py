"""One suite of ways to write, against ext4 and both simulated disks."""

import subprocess
import sys

import pytest

from tests.further_cases import nightly
from tests.harness.disks import ways_to_write
from tests.harness.disks.nodes import an_image, needs_images, needs_servers
from tests.harness.disks.ways_to_write import WAYS

TRIES_MAX = 40
ON_LINUX_6_18 = {"punch_a_hole_while_another_file_is_synced": "a=o_hree"}
"""What the ext4 of this version leaves instead.  The simulated disks follow the earlier versions."""
SOME_WAYS = list(WAYS)[::6]
ON_SIMULATED_DISKS = [
    *(pytest.param("server", name, marks=needs_servers) for name in WAYS),
    *(pytest.param("program", name) for name, way in WAYS.items() if not way.is_native),
]


@pytest.fixture(scope="module")
def image():
    with an_image() as made:
        yield made


@needs_images
@pytest.mark.parametrize("name", [*SOME_WAYS, *nightly(*(name for name in WAYS if name not in SOME_WAYS))])
def test_ext4_leaves_what_the_suite_says(image, name):
    command = [sys.executable, "-S", ways_to_write.__file__, name]
    before = subprocess.run(command, cwd=image.data, capture_output=True, text=True, check=True, timeout=60).stdout
    assert image.lose_power()
    assert ways_to_write.show(image.data / "top") in (WAYS[name].left, ON_LINUX_6_18.get(name))
    assert (before.strip() == WAYS[name].left) == WAYS[name].is_promised


@pytest.mark.parametrize(("kind", "name"), ON_SIMULATED_DISKS)
def test_a_simulated_disk_keeps_what_is_promised_and_loses_what_ext4_loses(request, kind, name):
    node, way = request.getfixturevalue(kind), WAYS[name]

    def left_after(fate):
        assert node.run(f"begin({name!r})") == "None"
        node.restart(fate)
        return node.run("show()")

    assert way.left in (left_after("lose-unsynced") for _ in range(1 if way.is_promised else TRIES_MAX))
    if way.is_promised:
        assert left_after("torn") == way.left
