"""A node continues the last chain on its disk, although the disk may be an older copy."""

SHOWS = "property tests/knhk_mesh/test_copied_disks.py::test_a_restored_node_loses_no_new_write_and_is_not_proven"


def plant():
    from knhk_mesh.ledger.replica import Replica

    begin = Replica.begin

    def continues(self):
        records = begin(self)
        for commit in self.log.held.values():
            if (commit.author, commit.incarnation) == (self._signer.agent_id, self.incarnation):
                self.chain, self._next_seq, self._tip = commit.incarnation, commit.seq + 1, commit.id
        return records

    Replica.begin = continues
