"""Sends the plan's operations, and the harness's own questions, to the nodes."""
