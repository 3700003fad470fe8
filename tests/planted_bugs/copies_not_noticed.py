"""Two running copies of one data folder are taken for restarts."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_copies.py"
    "::test_a_late_proof_of_the_former_process_is_no_copy_but_a_new_one_is"
)


def plant():
    from knhk_mesh.transport import copies

    copies._ran_after = lambda later, earlier: False
