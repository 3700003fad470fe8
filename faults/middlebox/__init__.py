"""A box between the nodes that reads TCP segments and forges others, as a proxy or a firewall does.  It does no I/O.

The simulator and the switch show it each segment when that arrives, after the faults of its link.  So the box knows
exactly what each end has received.  What it forges reaches an end at once, and is never lost or sent again.

    box.py           `Middlebox`, and the `Policy` that each kind of fault has
    tcp.py           a segment in the same terms for both backends, and the stream that segments form
    protocols.py     notes cheaply, in each run, who uses HTTP, TLS or HTTP/2
    http_errors.py   the policy of `http-error`.  http_framing.py parses, http_calls.py pairs requests with responses,
                     http_choice.py chooses the calls, and http_responses.py writes the errors

An HTTP error ends its connection.  So the box forges only a few segments, and need not renumber all later ones as a
proxy would.
"""
