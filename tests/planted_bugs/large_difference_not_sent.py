"""A node sends nothing to a peer that lacks more than two megabytes."""

SHOWS = "campaign large-backlog.toml"


def plant():
    from knhk_mesh.ledger.reconcile import HeadTable

    lacked = HeadTable.lacked_by_peer

    def only_small(self, comparison, *more):
        too_much = self._all_bytes - self.shown_by(comparison) > 2_000_000
        return iter(()) if too_much else lacked(self, comparison, *more)

    HeadTable.lacked_by_peer = only_small
