"""Raft (Ongaro and Ousterhout, 2014), without snapshots and changes of members.

Reads go through the log, too.  A follower forwards requests to the leader, so each node serves.  A node saves its
journal before each message about its term or its log.
"""

from __future__ import annotations

import asyncio
import random
import time
from contextlib import suppress
from typing import Any

from .journal import Journal
from .machines import Answer, Objects, Request
from .network import spawn
from .stores import System, forward

ELECTION_S = (0.5, 1.0)
HEARTBEAT_S = 0.2
BATCH_S = 0.02
CALL_S = 1.0
ENTRIES_A_MESSAGE = 300


class Majority(System):
    async def start(self) -> None:
        self._term = 0
        self._vote: str | None = None
        self._log: list[Any] = [(0, None)]
        """The term and the request of each entry.  All logs begin with the same empty entry."""
        self._committed = 0
        self._leader: str | None = None
        self._objects = Objects(self.type_name)
        self._waiting: dict[int, asyncio.Future[Answer | None]] = {}
        self._has_entries = {peer.ip: asyncio.Event() for peer in self.node.peers}
        self._journal = Journal(self.node.data / "journal")
        for kind, *fields in self._journal.recovered:
            if kind == "vote":
                self._term, self._vote = fields
            else:
                index, entries = fields
                self._log[index:] = entries
        self._postpone_election()
        await self.network.listen(execute=self._execute_as_leader, vote=self._on_vote, append=self._on_append)
        spawn(self._watch_leader())

    # Requests

    async def execute(self, request: Request) -> Answer:
        gives_up_at = time.monotonic() + ELECTION_S[1]
        while self._leader is None and time.monotonic() < gives_up_at:
            await asyncio.sleep(0.1)
        if self._leader in (None, self.node.ip):
            return await self._execute_as_leader(*request)
        return await forward(self.network, self._leader, request)

    async def _execute_as_leader(self, *request: Any) -> Answer:
        if self._leader != self.node.ip:
            return Answer(refusal="not the leader")
        answered = self._waiting[len(self._log)] = asyncio.get_running_loop().create_future()
        self._write_log(len(self._log), [(self._term, request)])
        for event in self._has_entries.values():
            event.set()
        answer = await asyncio.wait_for(asyncio.shield(answered), self.network.timeout_s)
        if answer is None:
            raise ConnectionError("the leader has changed")
        return answer

    def _write_log(self, index: int, entries: list[Any]) -> None:
        self._log[index:] = entries
        self._journal.add("entries", index, entries)

    def _commit(self, index: int) -> None:
        while self._committed < index:
            self._committed += 1
            _, request = self._log[self._committed]
            if request is not None:
                answer = self._objects.apply(Request(*request))
                if self._committed in self._waiting:
                    self._waiting.pop(self._committed).set_result(answer)

    # Elections

    def _postpone_election(self) -> None:
        self._election_at = time.monotonic() + random.uniform(*ELECTION_S)

    def _see_term(self, term: int) -> None:
        if term <= self._term:
            return
        self._term, self._leader = term, None
        self._vote_for(None)
        for answered in self._waiting.values():
            answered.set_result(None)
        self._waiting.clear()

    def _vote_for(self, candidate: str | None) -> None:
        self._vote = candidate
        self._journal.add("vote", self._term, candidate)

    def _end_of_log(self) -> list[int]:
        return [self._log[-1][0], len(self._log)]

    async def _watch_leader(self) -> None:
        while True:
            await asyncio.sleep(self._election_at - time.monotonic() + 0.001)
            if self._leader == self.node.ip:
                self._postpone_election()
            elif time.monotonic() >= self._election_at:
                self._see_term(self._term + 1)
                self._vote_for(self.node.ip)
                self._journal.save()
                self._postpone_election()
                voters = {self.node.ip}
                for peer in self.node.peers:
                    spawn(self._ask_for_vote(peer.ip, self._term, voters))

    async def _ask_for_vote(self, ip: str, term: int, voters: set[str]) -> None:
        with suppress(OSError):
            ballot = term, self.node.ip, self._end_of_log()
            peer_term, is_granted = await self.network.call(ip, "vote", *ballot, timeout_s=CALL_S)
            self._see_term(peer_term)
            if is_granted:
                voters.add(ip)
            if self._term == term and self._leader is None and len(voters) > len(self.node.nodes) / 2:
                self._lead()

    async def _on_vote(self, term: int, candidate: str, end_of_log: list[int]) -> tuple[int, bool]:
        self._see_term(term)
        is_granted = term == self._term and self._vote in (None, candidate) and end_of_log >= self._end_of_log()
        if is_granted:
            self._vote_for(candidate)
        self._journal.save()
        if is_granted:
            self._postpone_election()
        return self._term, is_granted

    # Replication

    def _lead(self) -> None:
        self._leader = self.node.ip
        self._write_log(len(self._log), [(self._term, None)])
        matched = {peer.ip: 0 for peer in self.node.peers}
        for ip in matched:
            spawn(self._replicate(ip, self._term, matched))

    async def _replicate(self, ip: str, term: int, matched: dict[str, int]) -> None:
        previous = len(self._log) - 2
        while self._term == term:
            self._journal.save()
            self._has_entries[ip].clear()
            entries = self._log[previous + 1 : previous + 1 + ENTRIES_A_MESSAGE]
            message = term, self.node.ip, previous, self._log[previous][0], entries, self._committed
            try:
                peer_term, has_matched, previous = await self.network.call(ip, "append", *message, timeout_s=CALL_S)
            except OSError:
                await asyncio.sleep(HEARTBEAT_S)
                continue
            self._see_term(peer_term)
            if self._term == term and has_matched:
                matched[ip] = previous
                self._commit_matched(matched)
            if previous == len(self._log) - 1:
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._has_entries[ip].wait(), HEARTBEAT_S)
            await asyncio.sleep(BATCH_S)

    def _commit_matched(self, matched: dict[str, int]) -> None:
        """The leader has saved whatever it has sent, so it is one of the majority."""
        followers_needed = len(self.node.nodes) // 2
        index = sorted(matched.values())[-followers_needed]
        if self._log[index][0] == self._term:
            self._commit(index)

    async def _on_append(
        self, term: int, leader: str, previous: int, previous_term: int, entries: list[Any], committed: int
    ) -> tuple[int, bool, int]:
        """Return the term, whether the logs match, and the index after which the leader should go on."""
        self._see_term(term)
        if term < self._term:
            return self._term, False, 0
        self._leader = leader
        self._postpone_election()
        if previous >= len(self._log):
            return term, False, len(self._log) - 1
        if self._log[previous][0] != previous_term:
            return term, False, self._committed
        for index, (entry_term, _) in enumerate(entries, previous + 1):
            if index == len(self._log) or self._log[index][0] != entry_term:  # a late message must not shorten the log
                self._write_log(index, entries[index - previous - 1 :])
                break
        self._journal.save()
        last = previous + len(entries)
        self._commit(min(committed, last))
        return term, True, last
