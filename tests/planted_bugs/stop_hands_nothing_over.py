"""A node that stops or leaves does not wait until its peers have its last writes."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_hand_over.py"
    "::test_a_job_that_stops_before_it_is_connected_hands_its_write_over[False-tcp]"
)


def plant():
    from knhk_mesh.process.hand_over import LastWrites

    LastWrites.are_pending = lambda self: False
