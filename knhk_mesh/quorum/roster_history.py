"""The rosters in a voter's journal, and which roster may follow them.

Quorums of two lists of voters need not overlap, so a quorum read under one list could miss a stable write under the
other.  Therefore an epoch has one list, and a voter never goes back to an earlier epoch.  `epoch_change` carries the
stable writes into the next epoch.

A voter writes a record when it first starts in an epoch, and another when it is first healthy in it.  From then on its
journal is *complete*: it has each stable write that counts on this voter, also if an earlier journal was lost.

That does not hold for a journal that was restored from a backup.  So the second record names the data folder, and a
voter in another folder is a *copy* until it has been healthy there.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from hashlib import blake2b
from itertools import takewhile

import msgspec

from knhk_mesh.effects import Record
from knhk_mesh.errors import ConfigError, RosterRefused
from knhk_mesh.formats.certificates import Certificate, Roster, read_statement
from knhk_mesh.formats.frames import TAG_BYTES
from knhk_mesh.identity import AgentId
from knhk_mesh.quorum.enrolment import read_enrolment

KIND = "roster"


class StoredRoster(msgspec.Struct, frozen=True, array_like=True):
    """The voters of one epoch, as a journal has them.

    `was_plain` is set in a journal's first roster if the node has run without voters before.
    """

    epoch: int
    faulty: int
    members: tuple[AgentId, ...]
    is_complete: bool
    was_plain: bool = False
    folder: str = ""

    @property
    def witnesses(self) -> int:
        """So many of these voters share a member with each quorum, and so have all stable writes between them."""
        return self.faulty + 1

    @property
    def quorum_size(self) -> int:
        return len(self.members) - self.faulty


def roster_tag(roster: Roster | StoredRoster) -> bytes:
    """The name of a roster in frames.  The epoch's number would not do: an operator can give two lists the same."""
    named = msgspec.msgpack.encode([roster.epoch, roster.faulty, roster.members])
    return blake2b(named, digest_size=TAG_BYTES, person=b"knhk.roster").digest()


class RosterHistory:
    """The rosters of the voter `me`, which now has `roster`, and the `NodeConfig.folder_id` in `folder`.

    `former` has the last roster with a complete journal, if any, and each one that the voter has started with since.
    """

    def __init__(self, roster: Roster, me: AgentId, folder: str) -> None:
        self._folder = folder
        self._roster = roster
        self._me = me
        self._present = StoredRoster(roster.epoch, roster.faulty, roster.members, is_complete=False)
        self._last: StoredRoster | None = None
        self.was_stored = False
        self.former: list[StoredRoster] = []

    @property
    def complete_in(self) -> int | None:
        """The last epoch in which the journal has been complete."""
        return self.former[0].epoch if self.former and self.former[0].is_complete else None

    @property
    def is_copy(self) -> bool:
        return bool(self.former) and self.former[0].folder not in ("", self._folder)

    @property
    def was_plain(self) -> bool:
        """Whether this node has run without voters first, and has not been a healthy voter since."""
        return (self.former[0] if self.former else self._present).was_plain

    def recover(self, records: Sequence[Record], *, has_run: bool) -> None:
        """Load the rosters.  Raises RosterRefused if the present one may not follow them, and ConfigError for damage.

        The enrolments and certificates among `records` must have been checked.  `has_run` is false for a new journal.
        """
        without_roster = list(takewhile(lambda record: record.kind != KIND, records))
        stored = [_decode(record.data) for record in records if record.kind == KIND]
        guessed = self._guess(without_roster)
        for one in stored if guessed is None else [guessed, *stored]:
            self._last = one
            if one.is_complete:
                self.former = [one]
            else:
                self.former.append(one)
        if self._last is not None:
            self.was_stored = True
            self._check_after(self._last)
        else:
            self._present = msgspec.structs.replace(self._present, was_plain=has_run)
        if self.complete_in is not None and self.former[-1].epoch + 1 == self._roster.epoch:
            self._check_witnesses(self.former[-1])

    def started(self) -> list[Record]:
        """The record of the present roster, unless the journal has it."""
        if self._last is not None and self._last.epoch == self._roster.epoch:
            return []
        self._last = self._present
        return [_record(self._present)]

    def caught_up(self) -> list[Record]:
        """Call this when the voter has caught up with a quorum.  Returns a record once for each epoch and folder."""
        if self.complete_in == self._roster.epoch and self.former[0].folder == self._folder:
            return []
        self.former = [msgspec.structs.replace(self._present, is_complete=True, was_plain=False, folder=self._folder)]
        return [_record(self.former[0])]

    def _check_after(self, last: StoredRoster) -> None:
        present = self._present
        if present.epoch < last.epoch:
            raise RosterRefused(f"epoch: is {present.epoch}, but this voter has already run in epoch {last.epoch}")
        if present.epoch == last.epoch and (present.members, present.faulty) != (last.members, last.faulty):
            raise RosterRefused(
                f"voters: differ from those of epoch {last.epoch} in the journal ({short_ids(last.members)}); "
                f"to change the voters, restart each with the new list and epoch {last.epoch + 1}"
            )

    def _check_witnesses(self, former: StoredRoster) -> None:
        kept = set(former.members) & set(self._present.members)
        if len(kept) < former.witnesses:
            raise RosterRefused(
                f"voters: keep {len(kept)} of the voters of epoch {former.epoch} ({short_ids(former.members)}), but "
                f"only {former.witnesses} are sure to have all stable writes; change the list in several epochs"
            )

    def _guess(self, records: Sequence[Record]) -> StoredRoster | None:
        """The last roster of a voter whose journal has none.  None if it has met no other voter.

        Its enrolments and certificates name voters.  The present roster counts as that roster if it fits them.
        """
        met: dict[int, set[AgentId]] = defaultdict(lambda: {self._me})
        last_signers: dict[int, set[AgentId]] = {}
        for record in records:
            if record.kind == "enrolled":
                epoch, member, _ = read_enrolment(record.data)
                met[epoch].add(member)
            elif record.kind == "certificate":
                certificate = msgspec.msgpack.decode(record.data, type=Certificate)
                epoch = read_statement(self._roster.network, certificate.statement).epoch
                last_signers[epoch] = {voter for voter, _ in certificate.votes}
                met[epoch] |= last_signers[epoch]
        if not met:
            return None
        epoch = max(met)
        if self._fits(met[epoch], last_signers.get(epoch)):
            return msgspec.structs.replace(self._present, epoch=epoch, is_complete=True)
        members = tuple(sorted(met[epoch]))
        return StoredRoster(epoch, (len(members) - 1) // 3, members, is_complete=True)

    def _fits(self, met: set[AgentId], last_signers: set[AgentId] | None) -> bool:
        """A voter may not have met all the others yet, and may have had another list long ago."""
        members = set(self._roster.members)
        if last_signers is not None and (len(last_signers) != self._roster.quorum_size or last_signers - members):
            return False
        return met <= members or members <= met


def short_ids(agents: Sequence[AgentId]) -> str:
    """The ids as log lines name them."""
    return ", ".join(agent.hex()[:8] for agent in agents)


def _record(roster: StoredRoster) -> Record:
    return Record(KIND, msgspec.msgpack.encode(roster))


def _decode(data: bytes) -> StoredRoster:
    try:
        return msgspec.msgpack.decode(data, type=StoredRoster)
    except msgspec.DecodeError as error:
        raise ConfigError(f"a record of a roster is none: {error}") from None
