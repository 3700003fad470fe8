"""A counter with one amount for each author: a later increment replaces an earlier one."""

SHOWS = "property tests/checkers/laws/test_laws.py -k gcounter"


def plant():
    from knhk_mesh.crdt.gcounter import GCounter

    apply = GCounter.apply

    def by_author(self, action, value, stamp):
        apply(self, action, value, stamp._replace(dot=(stamp.author.ljust(32), 0)))

    GCounter.apply = by_author
