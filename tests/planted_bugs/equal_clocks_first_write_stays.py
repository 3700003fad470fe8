"""A register that keeps the write that arrives first if two authors wrote with equal clocks."""

SHOWS = "property tests/knhk_mesh/ledger/test_write_time.py::test_equal_clocks_give_one_winner"


def plant():
    from knhk_mesh.crdt.lwwregister import LWWRegister

    take = LWWRegister._take

    def take_unless_tied(self, write):
        if self._last is not None:
            kept, new = self._last[1], write[1]
            if (new.time, new.clock) == (kept.time, kept.clock) and new.author != kept.author:
                return
        take(self, write)

    LWWRegister._take = take_unless_tied
