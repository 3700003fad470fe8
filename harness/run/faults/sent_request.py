"""A request that a user's fault has sent without waiting for its answer."""

from __future__ import annotations

from collections.abc import Awaitable, Generator
from typing import Any

from harness.run.tasks import Future, spawn
from harness.support.errors import OperationFailed


class SentRequest:
    """To await it gives the result, or raises OperationFailed.  A failure that nobody awaits is only in the history."""

    def __init__(self, answer: Awaitable[Any]) -> None:
        self._result: Any = None
        self._failure: OperationFailed | None = None
        self.ended: Future[None] = spawn(self._take(answer))

    async def _take(self, answer: Awaitable[Any]) -> None:
        try:
            self._result = await answer
        except OperationFailed as failure:
            self._failure = failure

    @property
    def done(self) -> bool:
        return self.ended.done

    def __await__(self) -> Generator[Future[None], None, Any]:
        yield from self.ended.__await__()
        if self._failure is not None:
            raise self._failure
        return self._result
