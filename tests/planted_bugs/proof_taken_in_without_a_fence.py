"""A node that believes a proof without writing its fence first."""

SHOWS = "property tests/knhk_mesh/ledger/test_commit_log.py"


def plant():
    from knhk_mesh.ledger.replica import Replica, _record

    def unfenced(self, now, commit):
        for proof in self.log.new_proofs(commit):
            self.log.learn(proof.author, proof)
        return self._hold(commit), [_record(commit)]

    Replica._take_in = unfenced
