"""All records of a journal have the same checksum, so damage goes unnoticed."""

SHOWS = "property tests/knhk_mesh/process/test_storage.py::test_no_flipped_bit_and_no_cut_makes_a_node_forget"


def plant():
    from knhk_mesh.process import storage

    storage._checksum = lambda kind, data: 0
