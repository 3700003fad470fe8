"""A worker that ships orders.  It has two bugs, which docs/tutorials/job-queue.md finds and repairs."""

import asyncio

from calls import call


async def work(name, broker, warehouse):
    while True:
        try:
            if job := await call(broker, "take", lease_s=None):
                print("shipping", job["order"])
                await call(warehouse, "ship", **job, worker=name, key=None)
                await call(broker, "done", **job)
                continue
        except OSError as error:
            print("a call failed:", repr(error))
        await asyncio.sleep(0.5)
