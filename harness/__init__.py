"""The harness runs a campaign on a subject, and decides whether the subject kept its promises.

    Campaign (TOML) -- compile(seed) --> Plan -- run(backend) --> History -- check --> Verdict

`plan/compiler.py`, `run/runner.py` and `checkers/compose.py` do these three steps.  ARCHITECTURE.md shows the layers of
the folders, and the way of one run.  These parts lie beside the folders of code:

    project.py       the settings of a user's project
    node.py          what the author of a Python class without I/O sees
    campaigns/       the bundled campaigns
    corpus/          the bugs that the reference mesh once had, as regression tests
    embedded_mesh/   the public `Mesh` as a subject, with its own campaigns

An import does not always give the file of that name.  These are all the import hooks:

    api/knhk_hidden.py   lets a user's `harness`, `faults` or `checkers` live beside ours.  If the subject has such a
                         module, it also replaces `__import__`
    __main__.py          takes our packages from beside the command, whatever PYTHONPATH has
    backends/simulator/aio/modules.py        gives each start of a node a new copy of an asyncio program's modules
    backends/simulator/aio/after_import.py   patches a library as soon as a simulated program imports it
"""
