"""Damages one file of a dead node, on a real disk or a simulated one.

The file keeps its owner, its mode and its times, as after a failure of the hardware.  Zeros at the end of a file are
left out of the draw, because servers preallocate their logs.

No link or mount is followed out of the run's directories.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from fnmatch import fnmatchcase
from pathlib import Path, PurePath
from random import Random

from faults.fault import Proof
from faults.streams import stream
from harness.plan.plan import Plan
from harness.support import confined

BITS_MAX = 8
PIECE_BYTES = 1 << 20


def damage(data: Path, how: str, plan: Plan, fault: str, node: int, *, is_volume: bool = False) -> str:
    """Damage a file in `data` that the plan's patterns name.  Return what changed; "" if no such file has content.

    The seed draws a pattern first, so that one snapshot is hit as often as a log of many segments.  Raises OSError.
    A node can replace its data directory by a link, but not a volume.  So only a volume may be a mount.
    """
    random = stream(plan.seed, "damage", fault, node)
    root, top = (data, PurePath()) if is_volume else (data.parent, PurePath(data.name))
    try:
        found = confined.files(root, top)
    except FileNotFoundError:  # another fault has wiped the disk
        return ""
    patterns = plan.damage.files if plan.damage else ()
    for pattern in random.sample(patterns, len(patterns)):
        named = [path for path in found if _matches(path.parts, PurePath(pattern).parts)]
        for path in random.sample(named, len(named)):
            with confined.directory(root, top / path.parent) as parent:
                if change := _damage_file(parent, path.name, how, random):
                    return f"{path}: {change}"
    return ""


def proof_of(changes: Mapping[int, str]) -> Proof:
    """Return the evidence of the changes, which are by node."""
    return {f"node{node}": change or "no file of data_files has content" for node, change in sorted(changes.items())}


def _matches(names: tuple[str, ...], pattern: tuple[str, ...]) -> bool:
    """`Path.glob` would follow links, and `PurePath.full_match` needs Python 3.13."""
    if not pattern or not names:
        return not pattern and not names
    if pattern[0] == "**":
        return any(_matches(names[skipped:], pattern[1:] or ("*",)) for skipped in range(len(names)))
    return fnmatchcase(names[0], pattern[0]) and _matches(names[1:], pattern[1:])


def _damage_file(parent: int, name: str, how: str, random: Random) -> str:
    with confined.opened(parent, name) as file:
        status, used = os.fstat(file), _used_bytes(file)
        if not used:
            return ""
        if how == "lost-file":
            os.unlink(name, dir_fd=parent)
            os.fsync(parent)
            return f"removed, with {status.st_size} bytes"
        os.fchmod(file, status.st_mode | 0o200)  # a finished segment may be read-only
        try:
            with confined.opened(parent, name, os.O_RDWR) as writable:
                change = (_flip if how == "bit-flip" else _truncate)(writable, used, random)
        finally:
            os.fchmod(file, status.st_mode)
        os.utime(file, ns=(status.st_atime_ns, status.st_mtime_ns))
        os.fsync(file)  # a later power loss must not repair the file
        return change


def _used_bytes(file: int) -> int:
    for offset in reversed(range(0, os.fstat(file).st_size, PIECE_BYTES)):
        piece = os.pread(file, PIECE_BYTES, offset)
        if piece != bytes(len(piece)):
            return offset + len(piece.rstrip(b"\0"))
    return 0


def _flip(file: int, used: int, random: Random) -> str:
    changes = []
    for offset in sorted(random.sample(range(used), min(used, random.randint(1, BITS_MAX)))):
        (old,) = os.pread(file, 1, offset)
        os.pwrite(file, bytes([old ^ 1 << random.randrange(8)]), offset)
        changes.append(f"byte {offset} from {old:02x} to {os.pread(file, 1, offset).hex()}")
    return ", ".join(changes)


def _truncate(file: int, used: int, random: Random) -> str:
    size = os.fstat(file).st_size
    os.ftruncate(file, random.randrange(used))
    return f"truncated from {size} to {os.fstat(file).st_size} bytes"
