"""A node loads all commits of its journal, but applies only its own ones to the objects."""

SHOWS = "property tests/knhk_mesh/crdt/test_replicas.py -k orset"


def plant():
    from knhk_mesh.ledger.replica import Replica
    from knhk_mesh.ledger.state import VersionedState

    recover, fold = Replica.recover, VersionedState.fold

    def recover_own(self, *args, **options):
        me = self._signer.agent_id
        VersionedState.fold = lambda state, commit: fold(state, commit) if commit.author == me else None
        try:
            return recover(self, *args, **options)
        finally:
            VersionedState.fold = fold

    Replica.recover = recover_own
