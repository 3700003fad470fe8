"""A timer that uvloop fires early is set again for less than a step of its clock, and so fires again at once."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_addresses.py::test_a_short_timer_of_uvloop_does_not_spin"


def plant():
    from knhk_mesh.transport import timers

    timers.LOOP_STEP_S = 0
