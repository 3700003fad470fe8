"""Runs a plan on real nodes, in real time.  Local processes and containers share this package.

The package uses only a node's command line and its control API (docs/reference/node-contract.md), so any mesh can run.
"""
