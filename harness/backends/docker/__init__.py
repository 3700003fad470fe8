"""The backend `docker`.  Each node runs in a container.

With relayed wiring, all links go through a relay in another container.  With direct wiring, there is no relay.

hosts.py is the entry.  tunnel.py reaches the control ports of the nodes through the engine's API.
`harness.support.engine_choice` finds the engine.
"""
