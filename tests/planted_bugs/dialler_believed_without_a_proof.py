"""A node believes the id that a dialler claims, and does not verify its signature."""

SHOWS = (
    "property tests/knhk_mesh/transport/test_channel_rules.py"
    "::test_a_proof_that_does_not_hold_is_refused_and_no_frame_is_read"
)


def plant():
    from knhk_mesh.transport import handshake

    handshake.verify = lambda key, message, signature: True
