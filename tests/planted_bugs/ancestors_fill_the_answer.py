"""A peer that sends a wanted commit with its ancestors, although the pull's row says nothing about that chain."""

SHOWS = "property tests/knhk_mesh/ledger/test_reconcile.py"


def plant():
    from knhk_mesh.ledger.reconcile import HeadTable, covers

    lacked_by_peer = HeadTable.lacked_by_peer

    def with_ancestors(self, comparison, low, high, wants):
        commits = {commit.id: commit for commit in lacked_by_peer(self, comparison, low, high, wants)}
        for wanted in [commits[want] for want in wants if want in commits]:
            if not covers(low, high, self._tags[wanted.author, wanted.incarnation]):
                commits |= {commit.id: commit for commit in self._back_from(wanted)}
        return iter(sorted(commits.values(), key=self._place))

    HeadTable.lacked_by_peer = with_ancestors
