"""A node without voters does not log that it is cut off."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh.py::test_a_node_whose_peers_have_gone_is_cut_off_logs_it_and_writes_on"
)


def plant():
    from knhk_mesh.process.partition_log import PartitionLog

    partition = PartitionLog._partition
    PartitionLog._partition = lambda self, *counts: partition(self, *counts) if self._has_roster else None
