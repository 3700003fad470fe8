import asyncio
import logging
import os

import talk


class Sets(asyncio.DatagramProtocol):
    def add(self, key, value):
        if value % 2:
            raise talk.error()

    def read(self, key):
        return set(talk.secrets())


async def start(node):
    os.environ["SHOP_OF_OPTIONS"] = node.options["password"]
    logging.warning("%s", talk.error())
    talk.start(node.data)
    link, sets = await asyncio.get_running_loop().create_datagram_endpoint(Sets, local_addr=(node.ip, 7000))
    for secret in talk.secrets():
        link.sendto(secret.encode(), (node.peers[0].ip, 7000))
    return sets
