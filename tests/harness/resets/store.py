"""A store of lists on port 7000, as a coroutine and as a program.  It applies a write with a known id only once.

As a program, it has a gateway before it, whose own connection to the store must never break.
"""

import asyncio
import json
import os

PORT, INNER_PORT = 7000, 7001


async def serve(port=PORT):
    lists, applied = {}, set()

    async def answer(reader, writer):
        try:
            while line := await reader.readline():
                key, element, id = json.loads(line)
                if element is not None and id not in applied:
                    applied.add(id)
                    lists.setdefault(key, []).append(element)
                writer.write(json.dumps(lists.get(key, []) if element is None else []).encode() + b"\n")
        except ConnectionError:
            writer.close()

    return await asyncio.start_server(answer, "0.0.0.0", port)


async def main():
    await serve(INNER_PORT)
    from_store, to_store = await asyncio.open_connection("127.0.0.1", INNER_PORT)
    turn = asyncio.Lock()

    async def ask(line):
        async with turn:
            try:
                to_store.write(line)
                return await from_store.readuntil()
            except (ConnectionError, EOFError):
                os._exit(1)

    async def pass_on(reader, writer):
        try:
            while line := await reader.readline():
                writer.write(await ask(line))
        except ConnectionError:
            writer.close()

    gateway = await asyncio.start_server(pass_on, "0.0.0.0", PORT)
    await gateway.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
