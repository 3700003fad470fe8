"""A frame that cannot be decoded does not lower the reputation of its sender."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh_status.py"
    "::test_invalid_messages_lower_the_reputation_of_their_sender_and_time_raises_it"
)


def plant():
    from knhk_mesh.security import validator

    validator.CHARGE_BAD_FRAME = 0
