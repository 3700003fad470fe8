"""What a backend can do with a subject: each capability, or the one reason against it."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from faults.capability import Need
from faults.kinds import ROWS, row_of
from faults.kinds.kill import FILE_DAMAGES
from faults.kinds.signer import OFFER as SIGNERS_OFFER
from faults.planned import all_capabilities
from harness.subjects.hooks import why_no_lies
from harness.subjects.subject import Subject, no_previous, not_claimed, not_tolerated

Support = Mapping[str, str | None]
"""Each capability, such as "cut" or "kill-wipe", with the reason against it.  A possible one has None."""
DAMAGE = tuple(row.name for row in FILE_DAMAGES)


def kind_named(capability: str) -> str:
    """Return the kind of fault that a capability belongs to, as users call it: "skew" for "skew-step"."""
    try:
        return row_of(capability).shown
    except KeyError:  # a stored history may name any capability
        return capability


_FAULTS = {
    name: "triggered faults" if name == "trigger" else f"{kind_named(name)} faults" for name in all_capabilities()
}


def for_any_kind(reason: str, kind: str) -> str:
    """Return a reason against `kind` without the kind's name, so that one line can give it for several kinds."""
    return reason.replace(f" {kind} faults", " such faults")


def _needing(need: Need) -> list[str]:
    return [row.name for row in ROWS.values() if need in row.needs]


def support_of(backend: str, subject: Subject, has: Collection[str], against: Support) -> Support:
    """Return the support of a backend that `has` these capabilities, unless the subject or `against` rules one out.

    A key of `against` is a capability or its first word.  In a reason, {faults} stands for words like "skew faults".
    """
    name = subject.name
    has = {*has, "operator", "burst", "signer"}  # these need only clients
    against = {
        "small-frames": subject.kind.no_small_frames.replace("{name}", name),
        "toxic": None if subject.ports else f"toxics need an adapter with [ports], which {name} does not have",
        "member": None if "member-changes" in subject.offers else f"{name} has no add_member and remove_member",
        "operator": None if subject.operator_actions else f"{name} names no operator_actions",
        "signer": None if SIGNERS_OFFER in subject.offers else f"{name} does not offer {SIGNERS_OFFER}",
        "wrong-key": why_no_wrong_key(subject),
        "upgrade": None if subject.previous else no_previous(subject),
        "lie": why_no_lies(subject) or (None if "lie" in has else "nodes lie only in the simulator; use --backend sim"),
    } | {key: reason for key, reason in against.items() if reason}
    if not subject.kind.has_adapter:
        no_sockets = f"{name} is {subject.kind.noun}, and {{faults}} need a program with an adapter"
        against |= dict.fromkeys(_needing(Need.SOCKETS), no_sockets)
    if "power-loss" in subject.unclaimed:
        against |= dict.fromkeys(("kill-lose-unsynced", "kill-torn"), not_claimed(subject, "power-loss"))
    if not subject.data_files:
        against |= dict.fromkeys(_needing(Need.DATA_FILES), f"{name} names no data_files, which {{faults}} need")
    if not subject.networked:
        against |= dict.fromkeys(_needing(Need.PEERS), f"{name} has networked = false")
    against |= _never_promised(subject)
    absent = f"the {backend} backend has no {{faults}}" + (f" for {name}" if subject.kind.has_adapter else "")
    reasons = {
        key: against.get(key) or against.get(key.partition("-")[0]) or (None if key in has else absent)
        for key in _FAULTS
    }
    return {key: reason and reason.replace("{faults}", _FAULTS[key]) for key, reason in reasons.items()}


def why_no_wrong_key(subject: Subject) -> str | None:
    """Only under the node contract does the harness make a node's key.  The id of a class stands for its address."""
    if subject.kind.budgets:
        return f"{subject.name} has its own Byzantine strategies"
    if not subject.kind.contract or subject.kind.hosted:
        return (
            f"{subject.name} is {subject.kind.noun}, and {{faults}} need a command that gets its key from the harness"
        )
    return None


def _never_promised(subject: Subject) -> dict[str, str]:
    """Return the reason against each capability whose faults the subject's protocol does not let it expect."""
    kind = subject.kind
    word_for = {name: word for word, capabilities in kind.on_request.items() for name in capabilities}
    reasons = {}
    for name in _FAULTS:
        if subject.may_get(name):
            continue
        if name in word_for:
            reasons[name] = not_tolerated(subject, word_for[name])
        else:
            reasons[name] = f"{subject.name} is {kind.noun}, which gets no {{faults}}"
    return reasons


def possible(support: Support) -> tuple[str, ...]:
    return tuple(name for name, reason in support.items() if reason is None)


def other_protocol(subject: Subject) -> str:
    """The reason against Byzantine nodes of a subject that cannot offer them."""
    return f"{subject.name} is {subject.kind.noun}, and {{faults}} need a program under the node contract"
