"""OutcomeUnknown is a Refused, so a caller retries a write that may have taken effect."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_requests.py::test_only_the_errors_that_allow_a_retry_are_refusals"


def plant():
    from knhk_mesh.errors import OutcomeUnknown, Refused

    OutcomeUnknown.__bases__ = (Refused,)
