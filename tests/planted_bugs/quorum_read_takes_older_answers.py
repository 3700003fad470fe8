"""A quorum read that shares the round which is on its way, though the answers may be older than the read."""

SHOWS = "property tests/knhk_mesh/quorum/test_catch_up.py::test_what_begins_during_a_round_waits_for_the_next"


def plant():
    from knhk_mesh.quorum.catch_up import CatchUp, Waiter

    begin = CatchUp.begin

    def joins(self, now, done):
        if self._nonce is not None:
            self._served.append(Waiter(now, done))
            return False
        return begin(self, now, done)

    CatchUp.begin = joins
