"""Node 0 has a set behind aiohttp.  With the variant "gives-up", a caller never recovers from a failed lookup."""

import aiohttp
from aiohttp import web


class Node:
    def __init__(self, variant):
        assert aiohttp.DefaultResolver is aiohttp.AsyncResolver
        self.session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(force_close=True, use_dns_cache=False))
        self.variant, self.sets = variant, {}

    async def serve(self, request):
        key, value = await request.json()
        elements = self.sets.setdefault(key, [])
        if value is not None:
            elements.append(value)
        return web.json_response(elements)

    async def add(self, key, value):
        try:
            async with self.session.post("http://n0:8000/", json=[key, value]) as response:
                return await response.json()
        except aiohttp.ClientConnectorDNSError:
            if self.variant == "gives-up":
                await self.session.close()
            raise

    async def read(self, key):
        return await self.add(key, None)


async def start(node):
    program, application = Node(node.options["variant"]), web.Application()
    application.router.add_post("/", program.serve)
    program.runner = web.AppRunner(application)
    await program.runner.setup()
    await web.TCPSite(program.runner, node.ip, 8000).start()
    return program
