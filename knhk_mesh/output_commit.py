"""Output commit: an effect leaves the node only after the records that it depends on are durable.

The node continues with its state in memory.  While a Persist effect is outstanding, frames, replies and events wait in
order behind it.  So everything that a peer, a client or an observer has seen survives a crash.  No acknowledged write
is lost, and no slot is used twice.  Data that was only in memory is lost in a crash, but nothing outside the node
depends on it (Strom and Yemini, 1985).

Probes, echoes and the detector's events are free and need not wait.  Otherwise a node with a slow disk would seem
unreachable.  They mention an incarnation or an enrolment only after it is durable.

The answer to a read waits, too, but is not counted: it is no work for the disk, and so must not stall the node.  It is
dropped if its client gives up, so the waiting clients limit the number of such answers.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from knhk_mesh.effects import Effect, Event, Persist, Record, Reply, Send, SetTimer
from knhk_mesh.requests import Value

IDENTITY_RECORDS = ("incarnation", "enrolled")


class OutputCommit:
    """Holds back effects until their records are durable.  Each Persist effect has a token; tokens grow by one."""

    def __init__(self) -> None:
        self._token = 0
        self._durable = 0
        self._identity_token = 0  # token of the last Persist with an incarnation or an enrolment
        self._held_back: deque[tuple[int, Effect]] = deque()
        self._reads: dict[int, tuple[int, Reply]] = {}  # the answers to reads in `_held_back`, by request

    def __len__(self) -> int:
        """The number of effects that wait for the disk, without the answers to reads."""
        return len(self._held_back) - len(self._reads)

    @property
    def tokens(self) -> tuple[int, int]:
        """The token of the last Persist effect, and that of the last durable one."""
        return self._token, self._durable

    def release(self, records: Sequence[Record], effects: list[Effect]) -> list[Effect]:
        """Returns the effects that may leave now, first a Persist effect for `records`.

        `effects` depend on `records` and on all earlier records.
        """
        if not records and self._durable == self._token:
            return effects
        out: list[Effect] = []
        if records:
            self._token += 1
            out.append(Persist(self._token, tuple(records)))
            if any(record.kind in IDENTITY_RECORDS for record in records):
                self._identity_token = self._token
        for effect in effects:
            if isinstance(effect, SetTimer) or (isinstance(effect, (Send, Event)) and effect.free):
                out.append(effect)
                continue
            self._held_back.append((self._token, effect))
            if isinstance(effect, Reply) and isinstance(effect.result, Value):
                self._reads[effect.request] = (self._token, effect)
        return out

    def persisted(self, token: int) -> list[Effect]:
        """Call this when all records up to `token` are durable.  Returns the effects that waited for them."""
        self._durable = max(self._durable, token)
        free: list[Effect] = []
        while self._held_back and self._held_back[0][0] <= self._durable:
            _, effect = self._held_back.popleft()
            free.append(effect)
            if isinstance(effect, Reply):
                self._reads.pop(effect.request, None)
        return free

    def abandon(self, request: int) -> None:
        """Drop the answer to this read, if it still waits."""
        if request in self._reads:
            self._held_back.remove(self._reads.pop(request))

    def identity_durable(self, records: Sequence[Record]) -> bool:
        """Whether this node's incarnation and its enrolments are durable, so that probes and echoes may mention them.

        `records` are new ones that `release` has not got yet.
        """
        return self._durable >= self._identity_token and not any(one.kind in IDENTITY_RECORDS for one in records)
