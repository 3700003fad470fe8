"""The limit of an object's name counts characters, and not bytes."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_requests.py"
    "::test_a_write_at_a_limit_is_kept_and_one_beyond_it_is_refused"
)


def plant():
    from msgspec.structs import replace

    from knhk_mesh.formats import commits

    check = commits.check_operation
    commits.check_operation = lambda operation: check(replace(operation, object="x" * len(operation.object)))
