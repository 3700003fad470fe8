"""The sockets of an asyncio program, from its call down to the endpoints of `simulator.tcpip`.

names.py, descriptor_calls.py, polling.py, tls.py   put them into the standard library
sockets.py, blocking.py                             a descriptor, and its calls that wait
c_ares.py                                           stands in for the native resolver of aiodns
pipes.py                                            the endpoints that stay within a node
datagrams.py                                        a short cut from a UDP endpoint to asyncio's protocol
"""
