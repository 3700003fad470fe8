"""A listing has the order of a hash, as on ext4, and the seed draws that hash."""

import subprocess
import sys

import pytest

from tests.harness.disks.nodes import HERE, KINDS, an_asyncio_program, an_image, needs_images

NAMES = [f"{number:02}" for number in range(20)]
CREATE = f"(begin_with(b''), os.unlink('top/a'), [Path('top', name).touch() for name in {NAMES}])"
WAYS_TO_LIST = [
    "os.listdir('top')",
    "list(map(os.fsdecode, os.listdir(b'top')))",
    "os.listdir(os.open('top', os.O_RDONLY))",
    "[entry.name for entry in os.scandir('top') if entry.is_file()]",
    "next(os.walk('top'))[2]",
    "next(os.fwalk('top'))[2]",
    "__import__('glob').glob('*', root_dir='top')",
    "[path.name for path in Path('top').iterdir()]",
    "[path.name for path in Path('top').rglob('*')]",
]
NATIVE_WAYS_TO_LIST = ["list_by_call(GETDENTS)", "list_by_call(GETDENTS64)", "list_with_seekdir()"]
REMOVE_WHILE_LISTING = "len(list_by_call(GETDENTS64, os.unlink)), os.listdir('top')"


def assert_one_mixed_order(listings):
    assert sorted(listings[0]) == NAMES
    assert listings[0] not in (NAMES, NAMES[::-1])
    assert all(listing == listings[0] for listing in listings)


@needs_images
def test_ext4_has_one_mixed_order():
    lines = ["from ways_to_write import *", "sync_only_this_disk()", CREATE]
    lines += [f"print({way})" for way in (*WAYS_TO_LIST, *NATIVE_WAYS_TO_LIST, f"({REMOVE_WHILE_LISTING})")]
    with an_image() as image:
        command = [sys.executable, "-S", "-c", "\n".join(lines)]
        output = subprocess.check_output(command, cwd=image.data, env={"PYTHONPATH": HERE}, text=True, timeout=60)
    *listings, removed = map(eval, output.splitlines())
    assert_one_mixed_order(listings)
    assert removed == (len(NAMES), [])


@pytest.mark.parametrize("kind", KINDS)
def test_a_simulated_disk_has_one_mixed_order_also_after_a_restart(request, kind):
    node = request.getfixturevalue(kind)
    node.run(CREATE)
    ways = WAYS_TO_LIST + NATIVE_WAYS_TO_LIST if kind == "server" else WAYS_TO_LIST
    listings = [eval(node.run(way)) for way in ways]
    node.restart("keep")
    assert_one_mixed_order([*listings, eval(node.run(ways[0]))])
    if kind == "server":
        assert eval(node.run(REMOVE_WHILE_LISTING)) == (len(NAMES), [])


def test_the_seed_decides_the_order(tmp_path):
    def listing(seed):
        with an_asyncio_program(tmp_path, seed=seed) as node:
            node.run(CREATE)
            return node.run(WAYS_TO_LIST[0])

    assert listing(1) == listing(1) != listing(2)
