"""Lists that only grow, with their old items in the archive.  One page has many items, so that reading on is cheap."""

from __future__ import annotations

from collections.abc import Callable, Iterator, MutableMapping, Sequence
from typing import Any, Generic, Protocol, TypeVar, overload

from knhk_mesh.archive.tables import Store

Item = TypeVar("Item")


class GrowingList(Protocol[Item]):
    """What a `list` and a paged list have in common."""

    def __len__(self) -> int: ...

    def __iter__(self) -> Iterator[Item]: ...

    @overload
    def __getitem__(self, index: int, /) -> Item: ...

    @overload
    def __getitem__(self, index: slice, /) -> Sequence[Item]: ...

    def append(self, item: Item, /) -> None: ...


def _unchanged(item: Any) -> Any:
    return item


class Lists(Generic[Item]):
    """Makes lists whose pages share the table `name`.  A page has `pack(item)` of each item, which is a `packed`."""

    def __init__(
        self,
        store: Store,
        name: bytes,
        packed: type,
        *,
        pack: Callable[[Item], Any] = _unchanged,
        unpack: Callable[[Any], Item] = _unchanged,
    ) -> None:
        self.pack = pack
        self.unpack = unpack
        self.page_items = store.page_items
        self.pages: MutableMapping[tuple[bytes, int], list[Any]] = store.pages(
            name,
            tuple[bytes, int],
            list[packed],  # type: ignore[valid-type]
        )
        self._has_archive = store.archive is not None

    def open(self, name: bytes, length: int = 0) -> GrowingList[Item]:
        """The list with this name.  `length` is the number of its items in the archive."""
        return _PagedList(self, name, length) if self._has_archive else []


class _PagedList(Sequence[Item]):
    """Keeps its last item in memory, because most questions are about that."""

    __slots__ = ("_last", "_length", "_lists", "_name")

    def __init__(self, lists: Lists[Item], name: bytes, length: int) -> None:
        self._lists = lists
        self._name = name
        self._length = length
        self._last: Item | None = None

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[Item]:
        return iter(self[:])

    def __getitem__(self, index: Any) -> Any:
        if self._length and (index == -1 or index == self._length - 1):
            if self._last is None:
                self._last = self._read(self._length - 1)
            return self._last
        if type(index) is slice:
            return _Slice(self, range(self._length)[index])
        return self._read(index if 0 <= index < self._length else range(self._length)[index])

    def _read(self, index: int) -> Item:
        lists = self._lists
        number, offset = divmod(index, lists.page_items)
        return lists.unpack(lists.pages[self._name, number][offset])

    def append(self, item: Item) -> None:
        lists = self._lists
        number, offset = divmod(self._length, lists.page_items)
        key = (self._name, number)
        page = lists.pages[key] if offset else []
        page.append(lists.pack(item))
        lists.pages[key] = page  # so that the next checkpoint has it
        self._length += 1
        self._last = item


class _Slice(Sequence[Item]):
    """A part of a list that reads each item only when it is needed."""

    __slots__ = ("_indexes", "_whole")

    def __init__(self, whole: Sequence[Item], indexes: range) -> None:
        self._whole = whole
        self._indexes = indexes

    def __len__(self) -> int:
        return len(self._indexes)

    def __iter__(self) -> Iterator[Item]:
        return map(self._whole.__getitem__, self._indexes)

    def __getitem__(self, index: Any) -> Any:
        if type(index) is slice:
            return _Slice(self._whole, self._indexes[index])
        return self._whole[self._indexes[index]]
