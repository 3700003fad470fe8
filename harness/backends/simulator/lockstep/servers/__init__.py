"""Unmodified servers in virtual time, by the same adapter as on real nodes.

A node is a machine with a network stack and a directory.  The programs of its server run on it, and so does the
process of the adapter's clients.  All are supervised in the same way, so a client library has the node's virtual time,
and is on the node's side of a partition.  The clients outlive a kill or a pause of the server, as on real nodes.

kind.py       which faults such a server can get
host.py       the machine: kills, pauses, restarts and requests
server.py     one life of the server: its steps and its commands
group.py      what holds for all programs of such a life
clients.py    our side of the process of clients
program.py    a supervised program, joined to the machine's network, disk and log
wall_start.py when the wall clocks start, so that the certificates are valid
disk.py       the data directory, and what a power loss takes from it

The supervisor holds each write of a server for the disk's log, because to compare a large file at each sync costs more.
The names of files follow the rules of ext4 alone, so that the backend `local` can confirm a verdict.
"""
