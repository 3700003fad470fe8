"""Nodes with different protocol versions exchange no frame, and name each other."""

from __future__ import annotations

import asyncio

import pytest

from knhk_mesh.identity import verify
from knhk_mesh.transport import base
from knhk_mesh.transport.handshake import PROTOCOL_VERSION
from tests.knhk_mesh.transport.forwarders import HOST
from tests.knhk_mesh.transport.members import IDS, SIGNERS, Member, Raw, free_addresses, raw_dial, started, until

OLD_MAGIC, OLD_DOMAIN = b"knhk\r\n\x001", b"knhk.channel.1"
"""The handshake of 0.7.0.  Released nodes do not change, so it is written out here."""
FRAME = b"\0\0\0\5frame"


def test_a_dialler_of_0_7_0_is_named_and_gets_no_frame_through(kind):
    async def run():
        at = free_addresses(3)
        new, old = Member(kind, 0, at[0], {1: at[1]}), Member(kind, 1, at[2], {})
        async with started(new, old):
            raw = await raw_dial(old, new, number=0)
            assert raw.got[:8] == OLD_MAGIC
            signature = SIGNERS[1].sign(OLD_DOMAIN + IDS[0] + IDS[1] + raw.got[8:40] + b"test")
            raw.connection.write(IDS[1] + signature + FRAME)
            await until(lambda: raw.ended)
            assert new.got == [] and len(raw.got) == 40
            assert raw.ended == "closed"  # only then does 0.7.0 log that it is refused
            assert new.reports.versions == {(IDS[1], HOST, 1)}

    asyncio.run(run())


@pytest.mark.parametrize("acknowledges", [False, True], ids=["as released", "even if it would accept"])
def test_an_acceptor_of_0_7_0_is_named_and_learns_only_the_id_of_the_dialler(kind, acknowledges):
    nonce = bytes(range(32))
    acceptors = []

    class OldAcceptor(Raw):
        def opened(self) -> None:
            self.connection.write(OLD_MAGIC + nonce)

        def received(self, data: bytes) -> None:
            self.got += data
            if acknowledges:
                self.connection.write(bytes(8))
            else:
                self.connection.close()

    def accept(connection):
        acceptors.append(OldAcceptor())
        acceptors[-1].connection = connection
        return acceptors[-1]

    async def run():
        at = free_addresses(2)
        new, old = Member(kind, 0, at[0], {1: at[1]}), Member(kind, 1, at[1], {})
        old.transport._acceptor.accept = accept
        async with started(old, new):
            await until(lambda: new.counters["other-version"] or new.connected())
            assert not new.send(1, b"frame") and new.counters["connected"] == 0
            assert new.reports.versions == {(IDS[1], at[1], 1)}
        proof = next(acceptor.got for acceptor in acceptors if acceptor.got)
        assert proof[:32] == IDS[0]
        assert not verify(IDS[0], OLD_DOMAIN + IDS[1] + IDS[0] + nonce + b"test", proof[32:96])

    asyncio.run(run())


@pytest.mark.parametrize("later_dials", [False, True])
def test_both_ends_name_a_later_version_whichever_dials(kind, later_dials, monkeypatch):
    async def run():
        at = free_addresses(3)
        nowhere = at[2]
        present = Member(kind, 0, at[0], {1: nowhere if later_dials else at[1]})
        monkeypatch.setattr(base, "PROTOCOL_VERSION", PROTOCOL_VERSION + 1)
        later = Member(kind, 1, at[1], {0: at[0] if later_dials else nowhere})
        async with started(present, later):
            await until(lambda: present.reports.versions and later.reports.versions)
            assert present.reports.versions == {(IDS[1], at[1], PROTOCOL_VERSION + 1)}
            assert later.reports.versions == {(IDS[0], at[0], PROTOCOL_VERSION)}
            for member in (present, later):
                assert member.counters["connected"] == member.counters["accepted"] == 0

    asyncio.run(run())
