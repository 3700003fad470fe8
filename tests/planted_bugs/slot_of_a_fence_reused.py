"""A node that reuses the slot of its last commit after a restart, if this commit has no operations, as a fence."""

SHOWS = "campaign equivocators.toml"


def plant():
    from knhk_mesh.ledger.replica import Replica

    begin = Replica.begin

    def forgets(self):
        records = begin(self)
        own = [commit for commit in self.log.held.values() if commit.author == self._signer.agent_id]
        if own and not own[-1].operations:
            self.chain, self._next_seq, self._tip = own[-1].incarnation, own[-1].seq, own[-1].prev
        return records

    Replica.begin = forgets
