"""A delete during a partition that outlasts the tombstone."""

import knhk

OWNER = 0
BRIDGE = 1


class LateDelete(knhk.Fault):
    partition_s: float = 8.0

    async def start(self, nemesis: knhk.Nemesis) -> None:
        peers = [node for node in nemesis.nodes if node != OWNER]
        far_peers = [node for node in peers if node != BRIDGE]

        # The deleted key must be newer than each key that stays.
        await nemesis.invoke(OWNER, "set", "kept", object="n0.key")
        await nemesis.invoke(OWNER, "set", "deleted", object="n0.key-2")
        await nemesis.sleep(2)

        far_links = await nemesis.inject("partition", groups=[[OWNER], far_peers])
        bridge_link = await nemesis.inject("partition", groups=[[OWNER], [BRIDGE]])
        await nemesis.invoke(OWNER, "delete", None, object="n0.key-2")
        await nemesis.sleep(self.partition_s)

        # One link returns first. The owner resets that peer while the other peers still have the key.
        await nemesis.lift(bridge_link)
        await nemesis.sleep(2)
        await nemesis.lift(far_links)
