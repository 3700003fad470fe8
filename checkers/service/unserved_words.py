"""Says how many requests of a budget were not served, and with which error."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from checkers.service.waits import Wait
from checkers.words import clip

ERROR_CHARS_MAX = 120


def not_served_words(waits: Sequence[Wait]) -> str:
    """Return the end of a sentence, or "" if all were served."""
    unserved = [wait for wait in waits if wait.is_unserved or wait.service is None]
    if not unserved:
        return ""
    verb = "was" if len(unserved) == 1 else "were"
    return f"; {len(unserved)} of {len(waits)} {verb} not served, most often with {commonest_error(unserved)}"


def commonest_error(waits: Sequence[Wait]) -> str:
    """Errors that differ only in numbers, such as addresses, are of one kind."""
    kinds = [re.sub(r"\d+", "0", wait.error) for wait in waits]
    commonest = Counter(kinds).most_common(1)[0][0]
    error = waits[kinds.index(commonest)].error
    return f'"{clip(error, ERROR_CHARS_MAX)}"' if error else "no answer"
