"""How the harness sees that nodes have converged: by digests in mesh/, or by ordinary reads in plain.py.

`harness.plan.observation` has the interface and the registry.
"""
