"""The rules of docs/reference/node-contract.md that probes check, quoted word for word.

A test compares them with the document.
"""

from __future__ import annotations

from enum import StrEnum


class Rule(StrEnum):
    """Sentences of docs/reference/node-contract.md, word for word.

    A violation quotes the one that the mesh has broken.
    """

    READY = "once `GET /status` answers 200, at most 20 s after the start"
    SIGTERM = "finish open work, write what must be durable, exit with 0 within 10 s"
    SIGKILL = "possible at any time; after a restart with the same data directory no acknowledged write is missing"
    SIGSTOP = "the node must continue afterwards; only time has passed"
    EXIT_CODES = "0 after SIGTERM; 64 wrong usage or configuration"
    PEERS_ONLY = "Connect only to the addresses in `[[peers]]`."
    CONVERGE = "A write that one node has acknowledged reaches every other node without a further request."
    ANSWER = "is complete within 20 s"
    OFFERED = "Everything that `offers` names must work."
    TOKEN = "Every request carries `Authorization: Bearer <token>`."
    ERRORS = 'Errors are `{"error": "one line"}`.'
    DURABLE = "The node carries out all operations of a request, makes them durable, and then answers."
    ELEMENTS = "an element: a signed 64-bit integer, or a string of at most 1024 bytes"
    AMOUNTS = "an amount from 1 to 2^53"
    TYPES = "an object is of one of these types"
    EMPTY = "An object without any write is empty."
    READ = "The value on this node."
    VISIBLE = "has the ids of the newest commits, one for each branch, that the value includes"
    CERTIFICATE = "The answer to a `stable` write also has the certificate"
    KEPT = "The certificate that this node keeps for a commit, or 404."
    ROOT = "The root of all commits that this node has accepted"
    EQUAL_ROOTS = "Equal commits must give equal roots, and equal values equal digests."
    SERVING = "`serving` when the node accepts writes"
    LINKS = "for the connection that this node opened to each peer: whether it is open"
    PROOF = "a partition is proven if the last answer is as old as the partition"
    WORK = "numbers for what the node has done since its process started"
    COMMITTED = "one for each commit that this node wrote"
    MEMBERS = "The agent ids that this node considers live members, its own included."
    DECISIONS = "One pair of a height and a value for each decision of this node."
    CLOCK = "Sets the difference between the node's wall clock and the machine's."
    READ_ONLY = "refuses all writes with 409 while it has no quorum, and still answers reads."
    WRITES_AGAIN = "It takes writes again when it has reached a quorum for `recover_s`."
    LIE = "`sent` is the number of messages with the lie that the node has handed to its connections."
    SAMPLES = "Each phase in `[ticks]` must have samples."
    DEFINITE = "`fail`, if the operation was certainly not carried out and never will be"
    MALFORMED = "400 malformed, 401 no token, 404, 405, 413 too large, 415"
