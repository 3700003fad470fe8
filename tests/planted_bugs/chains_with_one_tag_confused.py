"""A node that takes two chains with the same tag for one, so that it does not request what it lacks of them."""

SHOWS = "property tests/knhk_mesh/ledger/test_reconcile.py"


def plant():
    from knhk_mesh.ledger.reconcile import HeadTable

    accepted = HeadTable.accepted

    def as_if_no_tag_were_shared(self, commit):
        accepted(self, commit)
        self._shared.clear()

    HeadTable.accepted = as_if_no_tag_were_shared
