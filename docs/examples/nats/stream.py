"""NATS JetStream as a log.  A log is one subject of the stream, and an offset is a sequence number."""

import json

import adapter
from adapter import BRIEF, NO_MESSAGE, command, files  # noqa: F401  (the harness calls `command` and `files`)
from nats.js.errors import NoStreamResponseError, NotFoundError

from knhk import Refused


class Client(adapter.Client):
    async def send(self, key, value):
        try:
            return (await self.js.publish(f"sets.{key}", json.dumps(value).encode())).seq
        except NoStreamResponseError:
            raise Refused("no server listens for the stream") from None

    async def poll(self, key, cursor):
        """Consume on one replica, up to the leader's last message."""
        try:
            last = await self.js.get_last_msg("sets", f"sets.{key}")
        except NotFoundError as error:
            if error.err_code == NO_MESSAGE:
                return []
            raise
        if last.seq < cursor:
            return []
        inbox = await self.connection.subscribe(self.connection.new_inbox())
        start = {"deliver_policy": "by_start_sequence", "opt_start_seq": max(cursor, 1)}
        try:
            await self.js.add_consumer(
                "sets", filter_subject=last.subject, deliver_subject=inbox.subject, **start, **BRIEF
            )
            messages = [await inbox.next_msg()]
            while messages[-1].metadata.sequence.stream < last.seq:
                messages.append(await inbox.next_msg())
        finally:
            await inbox.unsubscribe()
        # Without acknowledgements, NATS delivers at most once.  The consumer's own numbers show a dropped message.
        if [message.metadata.sequence.consumer for message in messages] != list(range(1, len(messages) + 1)):
            raise ConnectionError("a message was dropped on its way to the client")
        return [[message.metadata.sequence.stream, json.loads(message.data)] for message in messages]

    async def read(self, key):
        return await self.poll(key, 0)
