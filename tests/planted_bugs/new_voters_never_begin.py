"""Voters of which none has voted before wait for former voters, unless the epoch is 1."""

SHOWS = "property tests/knhk_mesh/quorum/test_epochs.py::test_a_new_mesh_may_start_in_any_epoch"


def plant():
    from knhk_mesh.quorum.epoch_change import EpochChange

    settle = EpochChange.settle

    def only_after_former_voters(self):
        if self._former is not None or any(standing.has_begun for standing in self._reached().values()):
            settle(self)

    EpochChange.settle = only_after_former_voters
