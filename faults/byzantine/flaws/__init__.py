"""Strategies that try each check of a correct node, with one flaw for each check.

    commits       bad-commits: forged and invalid commits.  too-wide: a commit with one dependency too many
    branches      three-branches: a fork that tempts each voter to vote again.  lone-fork: a fork that one peer sees
    votes         forged-votes: votes that must not count
    certificates  bad-certificates: certificates that prove nothing
    frames        bad-frames: malformed, oversized and repeated frames
    records       bad-records: forged peer records

Other strategies draw one flaw at a time.  But a peer stops listening after six invalid messages, so they try only a few
flaws in a run.  These strategies send a *volley* instead, which follows three rules:

1. All flaws travel in one frame where they can, because a peer lowers the score only after it has read the frame.
2. Valid messages of the same kind come first.  So a node that trusts a peer, an author, a chain or a signature after
   one successful check lets the flaw pass.
3. Each flaw comes twice.  So a node that remembers what it has checked, and not the result, lets the second copy pass.

A peer ignores the node after one volley, until the peer restarts.  So a campaign restarts the correct nodes between two
of these strategies on one node.
"""
