"""Votes and certificates of one member: which commits it votes for, and how its stable writes get certificates.

    author                                    each other member
    catches up with a quorum (`catch_up`)
    commit, own vote: durable
    propose(commit) ------------------------> merges it; if its past is missing: pull(wants), deltas
                                              commit, past and vote: durable
              <-------------------------- votes
    q votes: certificate, durable
    certificates ---------------------------> verified and stored with the commit

A member votes for a commit that its author has proposed, after it has accepted the commit with its past.  It never
votes for two commits of one slot.  The vote is in the journal after the commit, and is sent when both are durable.
Votes are restored from the journal, so a member votes once for a slot, even after a restart or in a later epoch.  A
member that may have lost its journal does not vote (`enrolment`).  If an author proposes a commit again, it gets the
same vote again.

A stable write waits for the certificate of its own commit (docs/specification 8).  Commits without a certificate are
proposed again, because frames may be lost.  The answer is "indefinite" if the certificate takes too long, or if the
node detects a partition: the commit exists and may still be certified.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, MutableMapping, Sequence
from typing import Any

import msgspec

from knhk_mesh.archive.tables import RecordFormat, Store
from knhk_mesh.effects import Changes, Event, Record
from knhk_mesh.errors import BadCertificate, ConfigError
from knhk_mesh.formats.certificates import (
    Certificate,
    Roster,
    Vote,
    check_certificate,
    check_vote,
    double_signers,
    read_statement,
    statement_of,
)
from knhk_mesh.formats.commits import ID_BYTES, Commit, Slot, Verify
from knhk_mesh.identity import AgentId, Signer, verify
from knhk_mesh.ledger.log import CommitLog
from knhk_mesh.quorum.enrolment import Enrolment

ASKED_A_PEER_MAX = 256
_encode: Any = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Certificate).decode
_CERTIFICATES = RecordFormat("certificate", key_of=lambda data: _decode(data).statement[-ID_BYTES:], decode=_decode)


Counted = tuple[list[Certificate], Changes]
"""The certificates that are now complete, and the records and events of storing them."""


class Ballot(msgspec.Struct):
    """A commit of this node that waits for its certificate.

    `votes` has the signature of each voter over `statement`.  `begun` is monotonic ns.
    """

    commit: Commit
    statement: bytes
    begun: int
    votes: dict[AgentId, bytes]


class Voter:
    """Decides which commits this node votes for, and signs the votes."""

    def __init__(self, roster: Roster, signer: Signer, log: CommitLog, enrolment: Enrolment) -> None:
        self._roster = roster
        self._signer = signer
        self._log = log
        self._enrolment = enrolment
        # slot -> the commit that this member has voted for
        self._given: MutableMapping[Slot, bytes] = log.store.table(b"v", Slot, bytes)
        self._asked: dict[AgentId, dict[bytes, None]] = {}  # author -> its proposals that cannot get a vote yet

    def recover(self, data: bytes) -> None:
        """Load a vote from the journal, so that this node never votes for another commit of the same slot.

        Votes of other epochs count, too.  Otherwise two epochs could certify two commits of one slot.  Raises
        ConfigError.
        """
        try:
            statement = read_statement(self._roster.network, data)
        except BadCertificate as error:
            raise ConfigError(f"a record of a vote is none: {error}") from None
        self._given.setdefault(statement.slot, statement.id)

    def vote(self, commit: Commit) -> tuple[Vote | None, list[Record]]:
        """The vote for the accepted `commit`, and the journal record if the vote is new.

        None if this node may not vote now, or has voted for another commit of the same slot.
        """
        if not self._enrolment.may_vote:
            return None, []
        new = commit.slot not in self._given
        if self._given.setdefault(commit.slot, commit.id) != commit.id:
            return None, []
        statement = statement_of(self._roster.network, self._roster.epoch, commit)
        return Vote(statement, self._signer.sign(statement)), [Record("vote", statement)] if new else []

    def asked(self, author: AgentId, ids: Iterable[bytes]) -> None:
        """Remember that `author` has proposed these commits, until `due` votes for them.

        The oldest beyond ASKED_A_PEER_MAX are dropped.  The author proposes them again.
        """
        waiting = self._asked.setdefault(author, {})
        for one in ids:
            waiting[one] = None
        while len(waiting) > ASKED_A_PEER_MAX:
            del waiting[next(iter(waiting))]

    def due(self, may_vote: Callable[[AgentId], bool]) -> tuple[list[tuple[AgentId, list[Vote]]], list[Record]]:
        """Vote for the proposed commits that this node has accepted by now.

        Returns the votes for each author's commits, and the journal records of the new votes.
        `may_vote(author)` says whether one more vote for a commit of this author is allowed now.
        """
        found = []
        records: list[Record] = []
        for author, waiting in self._asked.items():
            ready = [one for one in waiting if one in self._log.accepted] if waiting else []
            votes = []
            for one in ready:
                if not may_vote(author):
                    break
                del waiting[one]
                commit = self._log.held[one]
                if commit.author != author:
                    continue
                vote, new = self.vote(commit)
                records += new
                if vote is not None:
                    votes.append(vote)
            if votes:
                found.append((author, votes))
        return found, records

    def lacks(self, author: AgentId) -> list[bytes]:
        """The ids of the commits that `author` has proposed and that still wait for this member's vote."""
        return list(self._asked.get(author, ()))

    @property
    def waiting(self) -> int:
        """How many proposals wait for this node's vote."""
        return sum(map(len, self._asked.values()))


class Ballots:
    """The stable writes of this node that wait for certificates, and all known certificates."""

    def __init__(self, roster: Roster, *, verify: Verify = verify, store: Store | None = None) -> None:
        store = store or Store()
        self._roster = roster
        self._signed = verify
        self.verified = 0
        self._open: dict[bytes, Ballot] = {}
        self.certificates: MutableMapping[bytes, Certificate] = store.records(b"c", _CERTIFICATES)
        self._certified: MutableMapping[Slot, bytes] = store.table(b"d", Slot, bytes)

    def __len__(self) -> int:
        return len(self._open)

    def _verify(self, agent: AgentId, message: bytes, signature: bytes) -> bool:
        self.verified += 1
        return self._signed(agent, message, signature)

    def recover(self, data: bytes) -> None:
        """Load a certificate from the journal.  Raises ConfigError."""
        try:
            certificate = _decode(data)
            statement = read_statement(self._roster.network, certificate.statement)
        except (BadCertificate, msgspec.MsgspecError) as error:
            raise ConfigError(f"a record of a certificate is none: {error}") from None
        self.certificates[statement.id] = certificate
        self._certified[statement.slot] = statement.id

    def begin(self, now: int, commit: Commit, own: Vote | None, me: AgentId) -> Counted:
        """Start to collect votes for `commit`.  `own` is this member's vote, or None if it may not vote."""
        statement = statement_of(self._roster.network, self._roster.epoch, commit)
        self._open[commit.id] = Ballot(commit, statement, now, {})
        return self._count(commit.id, me, own.signature) if own is not None else ([], [])

    def take(self, voter: AgentId, votes: Sequence[Vote]) -> tuple[list[Certificate], Changes, list[str]]:
        """Count votes from `voter`.

        Returns the certificates that are now complete, the records and events of storing them, and the reasons for
        invalid votes.
        """
        complete: list[Certificate] = []
        out: Changes = []
        bad: list[str] = []
        for vote in votes:
            try:
                statement = read_statement(self._roster.network, vote.statement)
                ballot = self._open.get(statement.id)
                if ballot is None or voter in ballot.votes:
                    continue  # the commit is certified or given up: additional votes are normal, and cost little
                if vote.statement != ballot.statement and statement.epoch == self._roster.epoch:
                    # found without verifying the signature
                    raise BadCertificate("slot", "of this commit, and another slot than it has")
                check_vote(self._roster, voter, vote, self._verify)
            except BadCertificate as error:
                bad.append(error.reason)
                continue
            certificates, came = self._count(statement.id, voter, vote.signature)
            complete += certificates
            out += came
        return complete, out, bad

    def _count(self, commit: bytes, voter: AgentId, signature: bytes) -> Counted:
        ballot = self._open[commit]
        ballot.votes[voter] = signature
        if len(ballot.votes) < self._roster.quorum_size:
            return [], []
        del self._open[commit]
        certificate = Certificate(ballot.statement, tuple(sorted(ballot.votes.items())))
        return [certificate], self._keep(certificate)

    def keep(self, certificate: Certificate) -> Changes:
        """Verify and store a certificate from a peer.  Raises BadCertificate.

        Returns the record and the events of storing it, or nothing if it is known.
        """
        claimed = read_statement(self._roster.network, certificate.statement)
        if claimed.id in self.certificates:
            return []
        check_certificate(self._roster, certificate, self._verify)
        return self._keep(certificate)

    def _keep(self, certificate: Certificate) -> Changes:
        out: Changes = [Record("certificate", _encode(certificate))]
        statement = read_statement(self._roster.network, certificate.statement)
        rival = self._certified.setdefault(statement.slot, statement.id)
        if rival != statement.id:
            signers = double_signers(self.certificates[rival], certificate)
            out.append(Event("conflict", {"signers": [one.hex() for one in signers]}))
        self.certificates[statement.id] = certificate
        votes = [[voter.hex(), signature.hex()] for voter, signature in certificate.votes]
        data = {"id": statement.id.hex(), "statement": certificate.statement.hex(), "votes": votes}
        return [*out, Event("certified", data)]

    def add_own(self, me: AgentId, vote: Callable[[Commit], tuple[Vote | None, list[Record]]]) -> Counted:
        """Add this member's own votes to writes that began when it could not vote."""
        complete: list[Certificate] = []
        out: Changes = []
        for commit in self.lacking(me):
            own, records = vote(commit)
            out += records
            if own is not None:
                certificates, came = self._count(commit.id, me, own.signature)
                complete += certificates
                out += came
        return complete, out

    def lacking(self, peer: AgentId) -> list[Commit]:
        """The commits that wait for a vote of `peer`, oldest first."""
        return [ballot.commit for ballot in self._open.values() if peer not in ballot.votes]

    def expired(self, before: int) -> list[bytes]:
        """Stop waiting for the certificates of writes that began before `before` (monotonic ns).

        Returns the ids of their commits.
        """
        late = [commit for commit, ballot in self._open.items() if ballot.begun < before]
        for commit in late:
            del self._open[commit]
        return late

    def abandon(self) -> list[bytes]:
        """Stop waiting for any certificate.  Returns the ids of the commits that had none yet."""
        given_up = list(self._open)
        self._open.clear()
        return given_up
