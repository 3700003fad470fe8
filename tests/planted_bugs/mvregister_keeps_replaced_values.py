"""A register with several values in which a write does not replace the values that its author had seen."""

SHOWS = "property tests/checkers/laws/test_laws.py -k mvregister"


def plant():
    from knhk_mesh.crdt.mvregister import MVRegister

    MVRegister.prepare = lambda self, action, value: [value, []]
