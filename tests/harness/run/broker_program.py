"""A broker that pushes jobs to its workers in turn.  Nothing polls, so an idle hour costs nothing.  The options:

redeliver_s   a job that is not done goes out again after this time; by default never
drops         the first job never goes out for the first time
drops_even    a job with an even value never goes out
halts         after a broken connection, the broker hands out nothing
deaf          a worker never connects again
lock          only the oldest connection gets jobs
lease_s       with `lock`: the broker closes a connection whose job is not done in this time
job_s         the broker passes on one job in this time
boot_s        a worker connects only after this time
work_s        a worker needs this time for a job
ticks         the broker wakes 100 times in a second
"""

import asyncio
import time
from contextlib import suppress


class Broker:
    def __init__(self, options):
        self.options, self.workers, self.jobs, self.done, self.unsent = options, [], [], [], []
        self.is_halted, self.taken, self.free_at = False, set(), 0
        self.later = asyncio.get_running_loop().call_later
        if options.get("ticks"):
            self.tick()

    def tick(self):
        self.later(0.01, self.tick)

    async def serve(self, reader, writer):
        self.workers.append(writer)
        while self.unsent and not self.is_halted:
            self.send(self.unsent.pop())
        with suppress(OSError):
            async for line in reader:
                if int(line) not in self.done:
                    self.done.append(int(line))
        self.workers.remove(writer)
        self.is_halted = self.options.get("halts", False)

    def send(self, job):
        if job in self.done:
            return
        if self.is_halted or not self.workers:
            self.unsent.append(job)
            return
        worker = self.workers[0 if self.options.get("lock") else job % len(self.workers)]
        worker.write(b"%d\n" % job)
        if "lease_s" in self.options:
            self.later(self.options["lease_s"], lambda: job in self.done or worker.close())

    async def add(self, name, value):
        job = len(self.jobs)
        self.jobs.append((name, value))
        if self.options.get("drops_even") and value % 2 == 0:
            return
        if "job_s" in self.options:
            self.free_at = max(self.free_at, time.monotonic()) + self.options["job_s"]
            self.later(self.free_at - time.monotonic(), self.send, job)
        elif job or not self.options.get("drops"):
            self.send(job)
        if "redeliver_s" in self.options:
            self.later(self.options["redeliver_s"], self.send, job)

    increment = enqueue = submit = add

    async def effects(self, name):
        return [self.jobs[job][1] for job in self.done if self.jobs[job][0] == name]

    async def read(self, name):
        values = await self.effects(name)
        return sum(values) if "counter" in name else values

    async def dequeue(self, name):
        for value in await self.effects(name):
            if value not in self.taken:
                self.taken.add(value)
                return value
        return None


class Worker:
    def __init__(self, node):
        self.task = asyncio.create_task(self.work(node.of_role("broker")[0].ip, node.options))

    async def work(self, broker, options):
        writer = None
        if "boot_s" in options:
            await asyncio.sleep(options["boot_s"])
        while not (writer and options.get("deaf")):
            with suppress(OSError):
                reader, writer = await asyncio.open_connection(broker, 7000)
                async for line in reader:
                    if "work_s" in options:
                        await asyncio.sleep(options["work_s"])
                    writer.write(line)
            await asyncio.sleep(0.05)


async def start(node):
    if node.role == "worker":
        return Worker(node)
    broker = Broker(node.options)
    broker.server = await asyncio.start_server(broker.serve, node.ip, 7000)
    return broker
