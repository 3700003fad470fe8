"""Measures the redaction of a large log, beside a plain replacement of each secret as CI systems make it."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from harness.support.redaction import Secrets

LOG_BYTES, SECRETS = 100_000_000, 20
LINE = (
    '{{"level":"info","ts":"2026-01-01T10:{:02}:07.{:06}Z","msg":"applied entry","member":"{}","url":"http://n1:80"}}\n'
)


def bench() -> Iterator[str]:
    random = Random(0)
    placeholders = {random.randbytes(12).hex(): f"${{KEY_{number}}}" for number in range(SECRETS)}
    members = [*placeholders, *(random.randbytes(8).hex() for _ in range(20_000))]
    block = "".join(LINE.format(random.randrange(60), random.randrange(10**6), member) for member in members)

    def replace_plainly(file: Path) -> None:
        text = file.read_text()
        for secret, placeholder in placeholders.items():
            text = text.replace(secret, placeholder)
        file.write_text(text)

    ways: dict[str, Callable[[Path], None]] = {
        "each form of each secret": Secrets(placeholders).in_file,
        "str.replace, only the plain form": replace_plainly,
    }
    with TemporaryDirectory(prefix="knhk-bench-") as folder:
        for name, redact in ways.items():
            log = Path(folder, "node.log")
            log.write_text((block * (LOG_BYTES // len(block) + 1))[:LOG_BYTES])
            began = time.process_time()
            redact(log)
            yield f"{name}: {time.process_time() - began:.1f} CPU seconds for 100 MB and {SECRETS} secrets"
