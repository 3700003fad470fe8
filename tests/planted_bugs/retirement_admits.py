"""After a change of the secret, a node that was shut out still counts as admitted."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_settings.py"
    "::test_a_new_secret_shuts_one_node_out_and_keeps_its_writes_for_new_nodes"
)


def plant():
    from knhk_mesh.admission import admit
    from knhk_mesh.discovery import exchange

    exchange.retire = lambda authority, network, agent: admit(authority, network, agent).signature
