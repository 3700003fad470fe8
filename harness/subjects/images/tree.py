"""Applies the layers of an image to a tree in memory, by the rules of the OCI image specification.

A later entry replaces an earlier one, except that two folders are merged.  The entry `.wh.NAME` is a whiteout, which
removes NAME.  The entry `.wh..wh..opq` makes its folder opaque, which empties it.  Both remove only what lower layers
have put there.  A link on the way to an entry is followed as in a container, where `/` and `..` end at the root.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field

from checkers.words import clip
from harness.subjects.images import streams
from harness.subjects.images.layers import Entry, Kind, as_bytes
from harness.subjects.images.streams import Damaged

WHITEOUT, OPAQUE = ".wh.", ".wh..wh..opq"
DEPTH_MAX = 128
LINKS_MAX = 40
NAME_BYTES_MAX = 255


@dataclass(eq=False, slots=True)
class Leaf:
    """All that is no folder.  Hard links are several names of one leaf."""

    entry: Entry


@dataclass(eq=False, slots=True)
class Folder:
    """The defaults are for the root, and for a folder that has no entry of its own."""

    depth: int = 0
    mode: int = 0o755
    time: int = 0
    children: dict[str, Folder | Leaf] = field(default_factory=dict)
    layer_of: dict[str, int] = field(default_factory=dict)
    """The last layer that has written each child, or something below it."""


def merged(layers: Iterable[list[Entry]]) -> Folder:
    """Return the root.  Raises Damaged."""
    tree = _Tree()
    for entries in layers:
        tree.layer += 1
        for entry in entries:
            try:
                tree.apply(entry)
            except Damaged as error:
                raise Damaged(f"layer {tree.layer}: {clip(entry.name, 100)!r} {error}") from None
    return tree.root


def _parts(path: str) -> list[str]:
    return [part for part in path.split("/") if part not in ("", ".")]


def _parts_inside(path: str) -> list[str]:
    """An absolute name begins at the image's root.  No builder writes `..`, so that is refused."""
    parts = _parts(path)
    if ".." in parts:
        raise Damaged("has `..` in its name or target, which could lead out of the image")
    return parts


class _Tree:
    def __init__(self) -> None:
        self.root = Folder()
        self.layer = 0
        self._names = 0

    def apply(self, entry: Entry) -> None:
        parts = _parts_inside(entry.name)
        if not parts:
            if entry.kind is not Kind.FOLDER:
                raise Damaged("would replace the root")
            return
        *way, name = parts
        if any(part.startswith(WHITEOUT) for part in way):  # the bookkeeping of AUFS
            return
        if name.startswith(WHITEOUT):
            self._white_out(way, name)
            return
        linked = self._linked(entry.target) if entry.kind is Kind.HARD_LINK else None
        parent = self._folder(way, make=True)
        if parent is None:
            raise Damaged("lies below a file")
        if entry.kind is Kind.FOLDER:
            folder = parent.children.get(name)
            if not isinstance(folder, Folder):
                folder = Folder(parent.depth + 1)
            folder.mode, folder.time = entry.mode, entry.time
            self._put(parent, name, folder)
        elif entry.kind is Kind.SYMBOLIC_LINK and not entry.target:
            raise Damaged("is a link without a target")
        else:
            self._put(parent, name, linked or Leaf(entry))

    def _put(self, parent: Folder, name: str, child: Folder | Leaf) -> None:
        self._names += 1
        if self._names > streams.ENTRIES_MAX:  # one entry can imply many folders
            raise Damaged(f"is beyond the limit of {streams.ENTRIES_MAX} entries")
        if parent.depth >= DEPTH_MAX:
            raise Damaged(f"lies more than {DEPTH_MAX} folders deep")
        if len(as_bytes(name)) > NAME_BYTES_MAX:
            raise Damaged(f"has a name of more than {NAME_BYTES_MAX} bytes")
        parent.children[name] = child
        parent.layer_of[name] = self.layer

    def _linked(self, target: str) -> Leaf:
        parts = _parts_inside(target)
        parent = self._folder(parts[:-1], make=False)
        leaf = parent.children.get(parts[-1]) if parent is not None and parts else None
        if not isinstance(leaf, Leaf):
            raise Damaged(f"is a hard link to {clip(target, 100)!r}, which is no file of the image")
        return leaf

    def _white_out(self, way: list[str], name: str) -> None:
        parent = self._folder(way, make=name == OPAQUE)
        if parent is None:
            return
        hidden = list(parent.children) if name == OPAQUE else [name.removeprefix(WHITEOUT)]
        for child in hidden:
            self._remove_lower(parent, child)

    def _remove_lower(self, parent: Folder, name: str) -> None:
        child = parent.children.get(name)
        if child is not None and parent.layer_of[name] < self.layer:
            del parent.children[name], parent.layer_of[name]
        elif isinstance(child, Folder):
            for inner in list(child.children):
                self._remove_lower(child, inner)

    def _folder(self, way: list[str], *, make: bool) -> Folder | None:
        """Return the folder at the end of `way`.  With `make`, this layer writes there, and makes what is missing."""
        folders = [self.root]
        waiting = way[::-1]
        links = 0
        while waiting:
            name, parent = waiting.pop(), folders[-1]
            if name == "..":
                folders = folders[:-1] or [self.root]
                continue
            if make and name not in parent.children:
                self._put(parent, name, Folder(parent.depth + 1))
            child = parent.children.get(name)
            if isinstance(child, Folder):
                folders.append(child)
                if make:
                    parent.layer_of[name] = self.layer
            elif child is not None and child.entry.kind is Kind.SYMBOLIC_LINK:
                links += 1
                if links > LINKS_MAX:
                    raise Damaged("lies behind a loop of links")
                if child.entry.target.startswith("/"):
                    folders = [self.root]
                waiting += _parts(child.entry.target)[::-1]
            else:
                return None
        return folders[-1]
