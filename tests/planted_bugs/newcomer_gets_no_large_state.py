"""A peer that lacks most of a long log gets no answer."""

SHOWS = "campaign late-join.toml"


def plant():
    from knhk_mesh.ledger.reconcile import HeadTable

    lacked_by_peer = HeadTable.lacked_by_peer

    def only_if_few(self, *heads):
        lacked = list(lacked_by_peer(self, *heads))
        return iter([] if len(lacked) > max(150, len(self._log.held) // 2) else lacked)

    HeadTable.lacked_by_peer = only_if_few
