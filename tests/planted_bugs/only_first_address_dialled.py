"""A node dials only the first address of a name."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_addresses.py"
    "::test_nodes_join_by_any_address_on_which_one_listens[127.0.0.1-localhost-localhost-quic]"
)


def plant():
    import asyncio

    from knhk_mesh.transport.race import Race

    looked_up = Race._looked_up

    def only_the_first(self, lookup):
        first = asyncio.get_running_loop().create_future()
        first.set_result(lookup.result()[:1])
        looked_up(self, first)

    Race._looked_up = only_the_first
