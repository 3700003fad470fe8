"""A register whose writes are ordered by author alone: one may lose against what its author had seen."""

SHOWS = "campaign registers.toml"
SHOWS_LOCAL = "registers.toml"


def plant():
    from knhk_mesh.crdt.lwwregister import LWWRegister

    apply = LWWRegister.apply

    def without_clock(self, action, value, stamp):
        apply(self, action, value, stamp._replace(clock=0, time=()))

    LWWRegister.apply = without_clock
