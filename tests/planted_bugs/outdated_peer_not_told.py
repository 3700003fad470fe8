"""A node whose clock has gone back signs a record that its peers take for an old one, and no peer tells it."""

SHOWS = (
    "property tests/knhk_mesh/stories/test_short_stories.py"
    "::test_a_node_without_its_journal_joins_again_although_its_clock_has_gone_back"
)


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    Discovery._stays_outdated = lambda self, now, peer, greeted_with: False
