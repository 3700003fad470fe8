"""A batch of exactly 1,024 operations is refused."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_requests.py"
    "::test_a_write_at_a_limit_is_kept_and_one_beyond_it_is_refused"
)


def plant():
    from knhk_mesh.ledger import prepare

    prepare.OPERATIONS_MAX -= 1
