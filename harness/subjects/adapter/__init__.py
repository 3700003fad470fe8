"""A user's adapter for an unmodified server: its form, and the process that runs its clients.

See docs/guides/servers.md.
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
