"""The deterministic simulator.  It runs the mesh's own code in virtual time, on simulated links and disks.

`loop` has the clock, `network` the links, `disk` the disks, `host` a machine with one node, and `backend` the whole.
`look` shows the nodes' files and threads at one moment, as a `view`.
Equal plans give equal histories and equal trace hashes, in any process.
"""
