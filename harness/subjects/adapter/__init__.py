"""A user's adapter for an unmodified server: its form, and the process that runs its clients.

adapter.py     what an adapter is given, and how it is called.  docs/guides/servers.md is the user's guide
outline.py     what its source shows without an import
clients.py     runs its clients for one node.  stopwatch.py measures their calls
addresses.py   pins an address that the adapter passes on, in a run that changes addresses
"""

UNWATCHED = "--unwatched"
"""With this argument, the process of clients does not record whom they dial."""
TIMED = "--timed"
"""With this argument, it says how long each call took.  In virtual time that would only add readings of the clock."""
VIRTUAL = "--virtual"
"""With this argument, it runs in virtual time, and must do the same in each run."""
SPARE = "spare"
"""The names of spare clients begin so.  Their objects are closed when they have been idle for a while."""
LISTENS = "(listens)"
"""The action that asks whether a program of the node listens on a TCP port."""
