"""Runs a compose project on the machines of `containers`.

Compose makes the containers, so most keys of a service need no code here.  What depends on a Docker network or on time
is ours: addresses and names, the order of the start, hooks, health checks, and restart policies.

These rules read no clock, and `simulated_containers` follows them too: hooks.py, health_check.py,
health_watch.py, readiness.py and command_rules.py.  Those that roles share are in `backends.supervision`.
"""
