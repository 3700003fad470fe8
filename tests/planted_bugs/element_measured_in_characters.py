"""The limit of a string element counts characters, and not bytes."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_requests.py"
    "::test_a_write_at_a_limit_is_kept_and_one_beyond_it_is_refused"
)


def plant():
    from knhk_mesh.crdt import element

    element._utf8_size = len
