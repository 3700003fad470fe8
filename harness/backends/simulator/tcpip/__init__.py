"""The simulated TCP and UDP of one node, from the kernel's side of a socket down to the frame.

Asyncio programs (`..aio`) and supervised programs (`..lockstep`) both use it, and it knows neither.  A node gives its
`Stack` a clock, timers and a link: see `stack.Node`.  It passes arriving frames to `Stack.receive`.

    streams.py, udp.py        what the kernel holds of a socket.  inet.py and endpoint.py have what they share
    stack.py, ports.py        the way of a frame to its socket
    tcp.py, pieces.py         one end of a connection, and where its bytes are split
    frames.py, addresses.py   the formats
    resolver.py               the name server at 127.0.0.11
    socket_words.py           names a socket for a person
"""
