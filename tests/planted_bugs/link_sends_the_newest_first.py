"""A link sends the frames that wait in reverse order."""

SHOWS = "property tests/knhk_mesh/transport/test_frame_order.py"


def plant():
    from knhk_mesh.transport.channel import DiallerChannel

    take = DiallerChannel.take

    def newest_first(self):
        self._queue.reverse()
        return take(self)

    DiallerChannel.take = newest_first
