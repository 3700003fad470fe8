"""The frames for a peer that acknowledges nothing are queued without a limit."""

SHOWS = (
    "property tests/knhk_mesh/transport/test_channel_rules.py"
    "::test_no_more_than_the_window_is_given_and_no_more_than_the_queue_waits"
)


def plant():
    from knhk_mesh.transport.channel import DiallerChannel

    queue = DiallerChannel.queue

    def as_if_empty(self, frame):
        waiting, self.queued_bytes = self.queued_bytes, 0
        dropped = queue(self, frame)
        self.queued_bytes += waiting
        return dropped

    DiallerChannel.queue = as_if_empty
