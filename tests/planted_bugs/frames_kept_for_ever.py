"""The buffer of each frame that came is kept for ever."""

SHOWS = "property tests/knhk_mesh/test_work.py::test_a_frame_that_brings_nothing_leaves_nothing_in_memory"
SHOWS_LOCAL = "baseline.toml"

FRAME_BYTES_MAX = 65536


def plant():
    from knhk_mesh.security.validator import ByzantineValidator

    validate = ByzantineValidator.validate_message
    buffers = []

    def kept(self, now, peer, data):
        buffers.append(data.ljust(FRAME_BYTES_MAX, b"."))
        return validate(self, now, peer, data)

    ByzantineValidator.validate_message = kept
