"""The systems under test: their files, their kinds, and the code that hosts each kind.

    subject.py       reads a subject's file
    kinds.py         one row for each kind of subject.  `harness.backends.registry` says what runs it
    claims.py        one row for each claim: when a file makes it, its short runs, and the evidence that counts
    decisions.py     gives each kind's answer about its decisions one form
    restart_policy.py, exit_advice.py   the key `restart`, and where a failure says that it is missing
    secrets.py       the secrets of a subject's env files and options
    start_turns.py   the order of nodes that start in turn

    adapter/         hosts an adapter.  That word means only the user's file that starts a server or an asyncio program
    sans_io/         hosts a Python class without I/O
    maelstrom/       speaks Maelstrom's protocol
    compose/         reads a compose project, and images/ unpacks images

Planning must not import an adapter.  So adapter/source.py and adapter/outline.py parse it, to find its hooks and its
optional actions.  hooks.py later compares that with what a started node reports.
"""
