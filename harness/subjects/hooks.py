"""Decides from a subject's files whether the harness can make its nodes lie.

A released subject may have methods that are named like the hooks.  So these count only beside `sign`, and only if the
file tolerates "byzantine".
"""

from __future__ import annotations

from functools import lru_cache

from harness.subjects.adapter.outline import has_hook
from harness.subjects.subject import Subject, class_of, not_tolerated

MANUAL = "docs/byzantine.md"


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
        has_sign = has_hook(subject.adapter_file, "sign", is_asyncio=True)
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
