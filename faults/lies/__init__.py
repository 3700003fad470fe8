"""Makes a node of any protocol lie, and sign its lies.

A Byzantine node runs the subject's own code, and this package changes what it sends.  It knows no protocol.  It sees a
message as a tree of dictionaries and lists, and has two hooks of the subject: `sign` signs a dictionary with the node's
own key, and `digest` hashes one.  Small changes of true messages come from Winter et al., "Randomized Testing of
Byzantine Fault Tolerant Algorithms" (OOPSLA 2023).

The invariant is that a liar can do nothing that a real attacker could not.  Each signature that it sends was made by a
Byzantine node's `sign`, or has stood in a message to or from a Byzantine node.  All else here is guesswork, such as
which field names an author.  A wrong guess makes a lie easy to refuse, and never blames a correct system.

    speaker.py   one Byzantine node: what it sends in place of a message, or after one that it has heard
    draw.py      draws the lies of the fault `liar`
    story.py     one lie, from its first message until the node no longer keeps it up
    backing.py   the messages that would follow if a lie were true
    changes.py   makes a lie's changes in a message
    forgery.py   mends the hashes and signatures around them
    votes.py     makes a certificate for something that was not voted for
    swaps.py     what a lie has replaced by what
    memory.py    the messages that the Byzantine nodes have seen
    names.py     which node a part of a message names as its author
    hooks.py     the calls of `sign` and `digest`
    rehearsal.py signs true messages again, to show that peers accept what the hooks sign
    own_writes.py what a liar has signed in its own name
    words.py     says what a lie has told
    trees.py     paths in a message

A lie names changes, and not bytes.  If the shrinker deletes an operation, each later hash changes, and the lie must
still fit.  A liar draws its lies while it runs, and `harness.shrink.frozen` turns them into steps of the plan.

Nothing here does I/O.  `harness.backends.simulator.liars` joins it to the nodes.
"""
