"""A set on disk that starts slowly, and an application that ends when that set is away.

It is the adapter of both as asyncio programs.  As a script, it is either of them as a server.
"""

import asyncio
import json
import sys
from pathlib import Path

PORT = 7000


async def serve(options, data):
    async def answer(reader, writer):
        if line := await reader.readline():
            key, values = json.loads(line)
            file = Path(data, key)
            with file.open("a") as end:
                end.write("".join(f"{value} " for value in values))
            writer.write(json.dumps([*map(int, file.read_text().split())]).encode())
        writer.close()

    await asyncio.sleep(options.get("slow_s", 0))
    return await asyncio.start_server(answer, "0.0.0.0", PORT)


async def work(options, database, data):
    """The option `bug` is "calm" for an exit without a cause, and "never-back" for one after each loss of the set."""
    reader, _writer = await asyncio.open_connection(database, PORT)
    lost = Path(data, "lost")
    if options.get("bug") == "calm" or (options.get("bug") == "never-back" and lost.exists()):
        await asyncio.sleep(options.get("lives_s", 0.2))
        sys.exit("a bug")
    await reader.read()
    lost.touch()
    sys.exit(options.get("code", 1))


class Client:
    def __init__(self, node):
        self.ip = node.ip

    async def _ask(self, key, values):
        reader, writer = await asyncio.open_connection(self.ip, PORT)
        try:
            writer.write(json.dumps([key, values]).encode() + b"\n")
            return json.loads(await reader.read())
        finally:
            writer.close()

    async def add(self, key, value):
        await self._ask(key, [value])

    async def read(self, key):
        return await self._ask(key, [])


async def start(node):
    if node.role == "db":
        client = Client(node)
        client.server = await serve(node.options, node.data)
        return client
    database = node.of_role("db")[0].ip
    _, probe = await asyncio.open_connection(database, PORT)
    probe.close()
    return asyncio.create_task(work(node.options, database, node.data))


async def main(role, options, database):
    if role == "db":
        await (await serve(options, ".")).serve_forever()
    await work(options, database, ".")


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], json.loads(sys.argv[2]), sys.argv[3]))
