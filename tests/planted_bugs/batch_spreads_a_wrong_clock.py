"""All registers of a batch get the greatest time of any of them.  So a wrong clock affects all of them."""

SHOWS = "property tests/knhk_mesh/ledger/test_write_time.py::test_a_batch_does_not_spread_the_time_of_a_wrong_clock"


def plant():
    from knhk_mesh.ledger import prepare

    prepare._with_times = lambda operations, times: (operations, max(times))
