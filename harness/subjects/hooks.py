"""Decides from a subject's files whether its nodes can lie, and lets started nodes confirm their hooks.

A subject may have methods that are named like the hooks.  So these count only beside `sign`, and only if the
file tolerates "byzantine".
"""

from __future__ import annotations

from collections.abc import Collection
from functools import lru_cache

from harness.plan.plan import Plan
from harness.subjects.adapter.absent_actions import absent_actions
from harness.subjects.adapter.adapter import ADD_MEMBER, REMOVE_MEMBER
from harness.subjects.adapter.outline import has_hook
from harness.subjects.adapter.own_hooks import SIGN, has, lacks
from harness.subjects.subject import Subject, class_of, not_tolerated

MANUAL = "docs/guides/byzantine.md"


@lru_cache(maxsize=8)
def why_no_lies(subject: Subject) -> str | None:
    """Return None if the subject has the hooks.  Raises BadInput."""
    name = subject.name
    if subject.kind.budgets:
        return f"{name} lies by the strategies of the fault byzantine"
    if "byzantine" not in subject.tolerates:
        return not_tolerated(subject, "byzantine")
    if subject.maelstrom:
        return None
    if subject.python:
        return None if callable(getattr(class_of(subject), "sign", None)) else f"{name} has no method sign"
    if subject.is_asyncio:
        has_sign = has_hook(subject.adapter_file, SIGN, is_asyncio=True)
        return None if has_sign else f"{subject.adapter_file.name} has no method sign"
    return f"{name} is {subject.kind.noun}, whose messages the harness cannot sign"


def advice_on_hooks(subject: Subject) -> str:
    """Say what the hooks would add, to a subject that claims to tolerate Byzantine nodes and has none.  Else ""."""
    if subject.file is None or "byzantine" not in subject.tolerates or why_no_lies(subject) is None:
        return ""
    gain = "to test nodes that sign lies, such as two blocks for one height or forged certificates"
    if subject.python or subject.is_asyncio:
        owner = "the class" if subject.python else f"the actions in {subject.adapter_file.name}"
        return f"{gain}, give {owner} the methods sign and digest ({MANUAL})"
    return f"{gain}, run its consensus library as a Maelstrom program with the requests sign and digest ({MANUAL})"


class AssumedHooks:
    """What planning has read from the source of one node's adapter.  Only the constructor reads files."""

    def __init__(self, subject: Subject, plan: Plan) -> None:
        self._subject = subject
        self._absent_actions = set(plan.absent_actions)
        if self._absent_actions:  # a stored plan may be older than the adapter's method
            self._absent_actions &= absent_actions(subject.adapter_file, is_asyncio=subject.is_asyncio)
        may_lie = subject.is_asyncio and "byzantine" in subject.tolerates
        self._signs = why_no_lies(subject) is None if may_lie else None
        """None if it does not matter, as the next."""
        first_role = next(iter(subject.roles.values()), subject)
        self._changes_members = "member-changes" in subject.offers if first_role.adapter == subject.adapter else None

    def difference(self, report: Collection[str]) -> str | None:
        """Return what the user should write, if the report of the started node (`own_hooks`) says otherwise."""
        adapter = self._subject.adapter_file.name
        file = self._subject.file.name if self._subject.file else "the subject file"
        owner = "the object that start returns" if self._subject.is_asyncio else "Client"
        unseen = f"but the source of {adapter} does not show that"
        if self._signs is False and has(SIGN) in report:
            cure = "write def sign(self, part) in its class there, or sign = None if it is no hook"
            return f"{owner} has the hook sign, {unseen}, so no node lies; {cure}"
        if self._signs and lacks(SIGN) in report:
            cure = "write def sign(self, part) in its class, or rename the other sign"
            return f"{owner} lacks the hook sign, which the source of {adapter} seems to have; {cure}"
        both = f"{ADD_MEMBER} and {REMOVE_MEMBER}"
        if self._changes_members is False and has(ADD_MEMBER) in report and has(REMOVE_MEMBER) in report:
            cure = f'add "member-changes" to offers in {file}, or write {ADD_MEMBER} = None if they are no hooks'
            return f"{owner} has the hooks {both}, {unseen}, so no member is changed; {cure}"
        for hook in (ADD_MEMBER, REMOVE_MEMBER):
            if self._changes_members and lacks(hook) in report:
                cure = f'write def {hook}(self, node) in its class, or remove {both} and the offer "member-changes"'
                return f"{owner} lacks the hook {hook}, which {adapter} or {file} seems to have; {cure}"
        for action in self._absent_actions:
            if has(action) in report:
                return f"{owner} has {action}, {unseen}, so it is never sent; write def {action} in its class there"
        return None
