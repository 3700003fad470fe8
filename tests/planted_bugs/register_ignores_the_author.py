"""A register that keeps the write that arrives last if two have equal clocks."""

SHOWS = "property tests/knhk_mesh/ledger/test_write_time.py::test_equal_clocks_give_one_winner"


def plant():
    from knhk_mesh.crdt.lwwregister import LWWRegister

    def take(self, write):
        if self._last is None or (write[0], write[1].clock) >= (self._last[0], self._last[1].clock):
            self._last = write

    LWWRegister._take = take
