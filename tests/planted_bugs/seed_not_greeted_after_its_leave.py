"""No node greets a seed that has left, so it stays alone when it returns without its journal."""

SHOWS = "property tests/knhk_mesh/stories/test_short_stories.py::test_the_seed_joins_again_after_it_has_left"


def plant():
    from knhk_mesh.discovery.exchange import Discovery

    register = Discovery._register

    def register_and_end_route(self, record):
        register(self, record)
        if record.left:
            self._route(record.agent, None)

    Discovery._register = register_and_end_route
