"""The role `worker`: an asyncio program that takes locks with redis-py's own Lock."""

from redis.asyncio import Redis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff
from redis.exceptions import LockNotOwnedError, RedisError

from knhk import Refused


async def start(node):
    (server,) = node.of_role("redis")
    return Worker(Redis(host=server.ip, socket_timeout=2, socket_connect_timeout=2, retry=Retry(NoBackoff(), 0)))


class Worker:
    def __init__(self, redis):
        self.redis = redis

    async def ready(self):
        return await self.redis.ping()

    async def _lock(self, key):
        try:  # a request that was never sent has a known outcome; many unknown ones would explain any lost write
            await self.redis.ping()
        except RedisError as error:
            raise Refused(f"no connection: {error}") from None
        return self.redis.lock(key)

    async def acquire(self, key, owner):
        lock = await self._lock(key)
        if not await lock.acquire(blocking=False, token=str(owner)):
            raise Refused("the lock is held")

    async def release(self, key, owner):
        lock = await self._lock(key)
        try:  # the owner is the token, so a restarted worker can release, too
            await lock.do_release(str(owner).encode())
        except LockNotOwnedError:
            raise Refused("not the holder") from None
