"""Maelstrom's protocol, without I/O.  The simulator and the real-time backend both use it.

    shell.py          all that stands between one program and the harness
    workloads.py      Maelstrom's workloads as our types
    file.py           the keys and the defaults of such a subject's file
    shell_script.py   finds the `maelstrom test` in a pasted text, and command_line.py reads its options

The protocol promises less than ours.  `faults` and `on_request` in its row of `harness.subjects.kinds` limit the
faults, and `harness.fit.checks.foreign_protocol` limits the rest.
"""
