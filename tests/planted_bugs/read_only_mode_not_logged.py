"""A voter that has lost its quorum does not log its read-only mode."""

SHOWS = "property tests/knhk_mesh/process/test_mesh.py::test_voters_certify_writes_and_refuse_them_without_a_quorum"


def plant():
    from knhk_mesh.process.partition_log import PartitionLog

    PartitionLog._enter_read_only_mode = lambda self: None
