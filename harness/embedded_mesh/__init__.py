"""The public `knhk_mesh.Mesh` as a subject, with its real QUIC, TCP and journal.

The bundled campaigns run the mesh's core, without its shell.  The campaigns here judge what the user of the library
sees.  To the harness, this subject is an asyncio program like any other, with its own workloads and faults.

    subject.toml, adapter.py   the subject.  node.py is the program that calls `Mesh`
    campaigns/                 its campaigns.  Those in local/ need real processes
    places.py                  where these files are, for pytest, `knhk mutants` and the nightly run

    waits.py, setbacks.py      the two waits for the peers, and a fault that takes data from a peer between two waits
    batches.py                 `write_batch` and `watch`
    stable.py                  stable writes and quorum reads
    voters.py                  whether a voter shows that it does not vote, and whether the repair works
    voter_changes.py           the faults in which voters lose their journals, or an operator changes them
    steps.py                   what these faults have in common
"""
