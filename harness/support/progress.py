"""Shows progress: as a bar on a terminal, otherwise as one line a minute.  Short work prints nothing in a log."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from multiprocessing import parent_process
from typing import TypeVar

from harness.support.activity import doing
from harness.support.output import plain, say

T = TypeVar("T")

LINE_EVERY_S = 60.0


def progress(items: Iterable[T], *, total: int, what: str, every_s: float | None = None) -> Iterator[T]:
    """Yield `items`, and show on stderr how many of `total` are done."""
    begun = time.monotonic()
    with state_of(what, every_s=every_s) as tell:
        for done, item in enumerate(items, start=1):
            if done < total:
                state = f"{done} of {total} after {(time.monotonic() - begun) / 60:.0f} min"
                tell(done / total, f"{what}: {state}" if sys.stderr.isatty() else state)
            yield item


@contextmanager
def share_of(what: str) -> Iterator[Callable[..., None] | None]:
    """Show a progress bar while the block runs.  Yield the function that sets the share that is done (0 to 1).

    Yield None if there is no bar.  The words of the bar, or the lines in its place, follow the block's activities.
    """
    with _bar(what) as bar, doing(what, show=bar and partial(bar, None)):
        yield bar


@contextmanager
def _bar(what: str) -> Iterator[Callable[..., None] | None]:
    """Yield the function that sets the share and the words of a bar.  None leaves either as it is.

    Yield None, and show nothing, if stderr is no terminal, or if the parent process shows its own progress there.
    """
    if not sys.stderr.isatty() or parent_process() is not None:
        yield None
        return
    from rich.console import Console
    from rich.markup import escape
    from rich.progress import Progress

    with Progress(console=Console(stderr=True), transient=True, redirect_stdout=sys.stdout.isatty()) as bar:
        task = bar.add_task(escape(plain(what)), total=1.0)
        yield lambda share, words=None: bar.update(task, completed=share, description=words and escape(plain(words)))


@contextmanager
def state_of(what: str, *, every_s: float | None = None) -> Iterator[Callable[[float, str], None]]:
    """Show progress while the block runs.  Yield the function that sets the share that is done, and the state in words.

    Without a terminal, it prints the state once in `every_s`, by default once a minute.
    """
    said = time.monotonic()
    with _bar(what) as show, doing(what, silent=True):

        def tell(share: float, state: str) -> None:
            nonlocal said
            if show is not None:
                show(share, state)
            elif time.monotonic() - said >= (every_s or LINE_EVERY_S):
                said = time.monotonic()
                say(f"{what}: {state}", file=sys.stderr)

        yield tell
