"""Writes a tree from memory into a new folder.

Each call creates one name relative to a descriptor, and fails if that name exists.  So no link is ever followed.  Names
are created in sorted order, and each mode and time is set, so that neither the umask nor the clock shows in the result.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness.subjects.images.layers import Kind, as_bytes
from harness.subjects.images.tree import Folder, Leaf


def make_plain_folder(path: Path) -> None:
    """Make a private folder that hands neither a group nor an access list down to its files."""
    path.mkdir(mode=0o700)
    if hasattr(os, "removexattr"):
        with suppress(OSError):  # most folders have none
            os.removexattr(path, "system.posix_acl_default")
    path.chmod(0o700)


def write_tree(tree: Folder, contents: Path, root: Path) -> None:
    """Make `root`.  Its files are hard links to those in `contents`, which the caller then removes.  Raises OSError."""
    with _opened(os.fsencode(contents)) as source, _opened(os.fsencode(root.parent)) as parent:
        _Writer(source).write_folder(tree, parent, os.fsencode(root.name))


@contextmanager
def _opened(name: bytes, parent: int | None = None) -> Iterator[int]:
    descriptor = os.open(name, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


class _Writer:
    def __init__(self, contents: int) -> None:
        self._contents = contents
        self._sources: dict[Leaf, str] = {}

    def write_folder(self, folder: Folder, parent: int, name: bytes) -> None:
        os.mkdir(name, 0o700, dir_fd=parent)
        with _opened(name, parent) as descriptor:
            for child_name, child in sorted(folder.children.items()):
                if isinstance(child, Folder):
                    self.write_folder(child, descriptor, as_bytes(child_name))
                elif child.entry.kind is not Kind.DEVICE:
                    os.link(
                        self._source(child),
                        as_bytes(child_name),
                        src_dir_fd=self._contents,
                        dst_dir_fd=descriptor,
                        follow_symlinks=False,
                    )
            os.fchmod(descriptor, folder.mode)
            os.utime(descriptor, (folder.time, folder.time))

    def _source(self, leaf: Leaf) -> str:
        """Return the leaf's name among the contents.  Links and pipes are made there, too: they may have hard links."""
        if leaf in self._sources:
            return self._sources[leaf]
        entry = leaf.entry
        name = self._sources[leaf] = entry.content or f"special-{len(self._sources)}"
        if entry.kind is Kind.SYMBOLIC_LINK:
            os.symlink(as_bytes(entry.target), name, dir_fd=self._contents)
        else:
            if entry.kind is Kind.PIPE:
                os.mkfifo(name, dir_fd=self._contents)
            os.chmod(name, entry.mode, dir_fd=self._contents)
        os.utime(name, (entry.time, entry.time), dir_fd=self._contents, follow_symlinks=False)
        return name
