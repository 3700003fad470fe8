"""NATS JetStream.  One stream has a replica on each node, and a set is one subject of that stream."""

import json

import nats
from nats.js.errors import NoStreamResponseError, NotFoundError

from knhk import Refused

NO_MESSAGE = 10037
BRIEF = {"ack_policy": "none", "mem_storage": True, "num_replicas": 1, "inactive_threshold": 1}


def files(node):
    config = {
        "server_name": node.name,
        "listen": f"{node.ip}:4222",
        "jetstream": {"store_dir": str(node.data), **node.options.get("jetstream", {})},
        "cluster": {"name": "knhk", "listen": f"{node.ip}:6222", "routes": [f"nats://{p.ip}:6222" for p in node.peers]},
    }
    return {"nats.conf": json.dumps(config, indent=1)}


def command(node):
    return [node.options.get("program", "nats-server"), "--config", "nats.conf"]


class Client:
    def __init__(self, node):
        self.node = node
        self.connection = nats.NATS()
        self.js = self.connection.jetstream()

    async def open(self):
        once = {"allow_reconnect": False, "max_reconnect_attempts": 1, "reconnect_time_wait": 0}
        await self.connection.connect(f"nats://{self.node.ip}:4222", error_cb=self.log, **once)

    async def log(self, error):
        print(repr(error))

    async def close(self):
        await self.connection.close()

    async def setup(self):
        js = self.connection.jetstream(timeout=1)  # a cluster without a leader does not answer
        await js.add_stream(name="sets", subjects=["sets.>"], num_replicas=min(5, len(self.node.nodes)))

    async def ready(self):
        group = (await self.js.stream_info("sets")).cluster
        return bool(group.leader) and all(replica.current for replica in group.replicas or ())

    async def leader(self):
        return (await self.js.stream_info("sets")).cluster.leader

    async def add(self, key, value):
        try:
            await self.js.publish(f"sets.{key}", json.dumps(value).encode())
        except NoStreamResponseError:
            raise Refused("no server listens for the stream") from None

    async def read(self, key):
        """Read from one replica, up to the leader's last message.  So a replica that only lags loses nothing."""
        try:
            last = await self.js.get_last_msg("sets", f"sets.{key}")
        except NotFoundError as error:
            if error.err_code == NO_MESSAGE:
                return set()
            raise
        while True:  # NATS puts each consumer on a random replica
            to = self.connection.new_inbox()
            consumer = await self.js.add_consumer("sets", filter_subject=last.subject, deliver_subject=to, **BRIEF)
            if consumer.cluster.leader == self.node.name or not self.node.options.get("own_replica"):
                break
        inbox = await self.connection.subscribe(to)
        messages = [await inbox.next_msg()]
        while messages[-1].metadata.sequence.stream < last.seq:
            messages.append(await inbox.next_msg())
        await inbox.unsubscribe()
        return {json.loads(message.data) for message in messages}
