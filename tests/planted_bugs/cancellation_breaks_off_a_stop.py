"""A cancellation reaches the start or the stop of a node, and leaves it half done."""

SHOWS = (
    "property tests/knhk_mesh/process/test_mesh.py"
    "::test_nothing_is_left_whenever_and_however_often_the_block_is_cancelled[connected-tcp]"
)


def plant():
    from knhk_mesh.process import mesh

    async def await_plainly(task):
        await task

    mesh._await_to_the_end = await_plainly
