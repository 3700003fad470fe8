"""A shop that keeps its orders in a database, and asks again if the database is slow.

The database serves 250 queries per second, so 100 requests per second are no problem.  But once its queue is longer
than the shop's timeout, each request becomes four queries, and the queue never gets short again.  The repaired
database skips a query whose caller has given up.
"""

import asyncio

QUERY_S = 0.004
TIMEOUT_S = 0.1
TRIES = 4


async def start(node):
    return Shop(Database(**node.options))


class Database:
    def __init__(self, skips_abandoned_queries=False):
        self.sets = {}
        self.skips_abandoned_queries = skips_abandoned_queries
        self.queue = asyncio.Queue()
        self.worker = asyncio.create_task(self.work())

    def ask(self, query):
        answer = asyncio.get_running_loop().create_future()
        self.queue.put_nowait((query, answer))
        return answer

    async def work(self):
        while True:
            query, answer = await self.queue.get()
            if answer.cancelled() and self.skips_abandoned_queries:
                continue
            await asyncio.sleep(QUERY_S)
            result = query(self.sets)
            if not answer.cancelled():
                answer.set_result(result)


class Shop:
    def __init__(self, database):
        self.database = database

    async def query(self, query):
        for _ in range(TRIES):
            try:
                return await asyncio.wait_for(self.database.ask(query), TIMEOUT_S)
            except TimeoutError:
                continue
        raise TimeoutError(f"the database did not answer in {TRIES} tries")

    async def add(self, name, order):
        await self.query(lambda sets: sets.setdefault(name, set()).add(order))

    async def read(self, name):
        return await self.query(lambda sets: list(sets.get(name, ())))
