"""The names of the nodes, and the faults `dns` and `new-address`, as far as all backends share them.

service.py     decides what a look-up gets, and which node may have a new address.  It has no clock and no socket
zone.py        the records
messages.py    reads queries, and writes answers
session.py     DNS over one TCP connection
settings.py    the files that make a program ask our resolver
resolver.py    that resolver on real nodes.  `simulator/tcpip/resolver.py` is the one in virtual time
"""
