"""The calls that join a program to a simulated machine.  Servers need them, and Maelstrom's programs do not.

socket_table.py   what becomes of each family, flag, option and ioctl of a socket
sockets.py        the entrance for TCP and UDP: making, listening and connecting.  socket_options.py has the options
socket_pairs.py   what a program holds in place of a socket, and how `poll` sees its state
connections.py    the reads and writes of TCP, and datagrams.py those of UDP.  messages.py reads their arguments
files.py          joins the next four to the disk, which storage.py describes
syncs.py          the calls that make a file durable
writes.py         those that change its content or its size
allocations.py    `fallocate`
aio_contexts.py   native AIO, whose reads, writes and syncs aio_requests.py carries out
file_names.py     those that change its name
fence.py          refuses changes outside of the machine.  Maelstrom's programs have it, too
listings.py       the order of the names in a directory
facts.py          the host name, and the files of /proc and /sys that would tell real figures
kernel_settings.py   those that would tell the kernel's release and settings
socket_lists.py   the sockets that /proc/net shows
file_facts.py     the times of files, and the free space.  file_identities.py has their devices and inodes
file_changes.py   the calls that set these times
file_attributes.py   extended attributes
named_pipes.py    the `open` of a named pipe
users.py          the pretended users of a container

A server's sockets are Unix sockets that carry no data, and only show their state to the kernel's `poll`.  Each call is
answered from the TCP and UDP of `simulator.tcpip`, because the kernel's TCP has real timers and would not repeat.
"""
