"""The events of nodes that the harness makes lie, and what they say about a run's evidence."""

from __future__ import annotations

from checkers.evidence.evidence import Evidence

LIED = "lied"
"""A node has told a lie to `peer`.  `fault` is the id of the fault, `lie` that of the lie; `verb` and `rest` say it."""
BELIEVED = "lie-repeated"
"""A message of the correct node `by` has a hash or a value that the lie `lie` has made up."""
SENT_LIE = "sent-lie"
"""A node has answered a request of the fault `signer`, whose id is `fault`, that it has sent its lie."""
HOOK_FAILED = "hook-failed"
"""One of the subject's hooks has failed with `error`, and no node lies from then on."""
HOOK_UNCONFIRMED = "hook-unconfirmed"
"""A started node has other hooks than planning has read from the adapter's source.  `error` says what to write."""


def lies_told(evidence: Evidence, fault: str) -> int:
    """A run that an invariant ends has no event in which the fault counts its lies."""
    return len({event.data.get("lie") for event in evidence.told(LIED) if event.data.get("fault") == fault})


def lies_heard(evidence: Evidence, fault: str) -> int:
    """Count the lies of a signer that were sent while a correct node could receive them."""
    unheard = evidence.reach.unheard()
    sent = (lie for lie in evidence.told(SENT_LIE) if lie.data.get("fault") == fault)
    return sum(not any(span.begin <= lie.event.t < span.end for span in unheard[lie.node]) for lie in sent)


def hook_errors(evidence: Evidence) -> list[str]:
    return [str(event.data.get("error")) for event in evidence.told(HOOK_FAILED)]


def failed_hooks(evidence: Evidence) -> list[str]:
    """Each node of an adapter reports the same unconfirmed hook, and one line is enough."""
    failed = [f"a hook of node {event.node} failed: {event.data.get('error')}" for event in evidence.told(HOOK_FAILED)]
    unconfirmed = dict.fromkeys(str(event.data.get("error")) for event in evidence.told(HOOK_UNCONFIRMED))
    return [*failed, *unconfirmed]
