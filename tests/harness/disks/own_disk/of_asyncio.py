from notes import Notes


async def start(node):
    return Notes(node.data)
