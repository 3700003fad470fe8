"""Finds source code that knows of earlier releases.  `make check` runs it.

The reader of a stored file upgrades it to today's form, so no other code needs to ask which release has written it.
"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SOURCE = ("api", "checkers", "faults", "harness", "knhk_mesh")
READERS = (
    "checkers/old_histories.py",
    "harness/nightly/old_nights.py",
    "harness/plan/old_plans.py",
    "harness/run/records/old_verdicts.py",
    "knhk_mesh/process/storage.py",
)
OF_OTHER_SOFTWARE = (
    "checkers/service/assertions.py",
    "harness/backends/local/sdk_lines.py",
    "harness/backends/namespaces/faketime.py",
)
"""These name versions of an SDK, and of libfaketime."""
MENTION = re.compile(
    r"(?<![\d.@=])0\.\d+\.\d+(?!\.?\d)"
    r"|\b(?:earl(?:y|ier)|first|former|later|old(?:er)?) releases?\b"
    r"|\b(?:earlier|old(?:er)?) (?:versions|plans|histories)\b"
    r"|\ban (?:earlier version|older plan)\b"
    r"|\breleased (?:function|module|name|path)",
    re.IGNORECASE,
)


def complaints(root: Path) -> list[str]:
    found = []
    for path in sorted(path for folder in SOURCE for path in (root / folder).rglob("*.py")):
        name = path.relative_to(root).as_posix()
        if name not in READERS + OF_OTHER_SOFTWARE and (mention := MENTION.search(" ".join(path.read_text().split()))):
            found.append(f'{name}: mentions "{mention[0]}"; upgrade old data in its reader')
    return found


if __name__ == "__main__":
    sys.exit("\n".join(complaints(ROOT)) or 0)
