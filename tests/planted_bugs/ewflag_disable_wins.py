"""A flag that a concurrent disabling turns off."""

SHOWS = "property tests/checkers/laws/test_laws.py -k ewflag"


def plant():
    from knhk_mesh.crdt.ewflag import EWFlag

    value = EWFlag.value

    def off(self):
        return value(self) and ("disable",) not in self._present[""].values()

    EWFlag.value = off
