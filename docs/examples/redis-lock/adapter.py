"""The role `worker`: an asyncio program that takes locks with redis-py's own Lock."""

from redis.asyncio import Redis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff
from redis.exceptions import LockNotOwnedError

from knhk import Refused


async def start(node):
    (server,) = node.of_role("redis")
    return Worker(Redis(host=server.ip, socket_timeout=2, socket_connect_timeout=2, retry=Retry(NoBackoff(), 0)))


class Worker:
    def __init__(self, redis):
        self.redis = redis

    async def ready(self):
        return await self.redis.ping()

    async def acquire(self, key, owner):
        if not await self.redis.lock(key).acquire(blocking=False, token=str(owner)):
            raise Refused("the lock is held")

    async def release(self, key, owner):
        try:  # the owner is the token, so a restarted worker can release, too
            await self.redis.lock(key).do_release(str(owner).encode())
        except LockNotOwnedError:
            raise Refused("not the holder") from None
