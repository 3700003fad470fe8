"""The records of a journal that a start needs in full: enrolments, rosters, lists of voters and peer records.

They are few, because a later record replaces an earlier one about the same thing.  So each checkpoint has them all.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable

import msgspec

from knhk_mesh.effects import Record
from knhk_mesh.formats.certificates import Certificate, epoch_of
from knhk_mesh.formats.peer_records import decode_record


class JournalSummary:
    """Begins with the `records` of a checkpoint."""

    def __init__(self, records: Iterable[Record] = ()) -> None:
        self._records: dict[Hashable, Record] = {}
        self._has_roster = False
        for record in records:
            self.add(record)

    def records(self) -> list[Record]:
        """The records that still matter, in the order of the journal."""
        return list(self._records.values())

    def add(self, record: Record) -> None:
        """Take the journal's next record.  Raises ValueError if it is malformed."""
        if record.kind in ("enrolled", "roster", "voters"):
            self._records[record] = record
            self._has_roster |= record.kind == "roster"
        elif record.kind == "peer":
            self._records[decode_record(record.data).agent] = record
        elif record.kind == "forgotten":
            self._records.pop(decode_record(record.data).agent, None)
        elif record.kind == "certificate" and not self._has_roster:
            self._add_early_certificate(record)

    def _add_early_certificate(self, record: Record) -> None:
        """If a journal has no roster, `RosterHistory` guesses it from the signers, and from the last ones."""
        certificate = msgspec.msgpack.decode(record.data, type=Certificate)
        signers = (epoch_of(certificate.statement), *(voter for voter, _ in certificate.votes))
        self._records.pop(signers, None)
        self._records[signers] = record
