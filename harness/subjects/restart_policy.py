"""The key `restart` of a role or of a compose service: after which exits a node starts again."""

from __future__ import annotations

import re
from typing import NamedTuple

from harness.support.errors import require

RESTART_DELAY_S = 0.5
_VALUE = re.compile(r"no|always|unless-stopped|on-failure(:\d{1,9})?", re.ASCII)


class RestartPolicy(NamedTuple):
    after_failure: bool = False
    after_success: bool = False
    restarts_max: int | None = None

    def allows(self, code: int, restarts: int) -> bool:
        if self.restarts_max is not None and restarts >= self.restarts_max:
            return False
        return self.after_failure if code else self.after_success


NEVER = RestartPolicy()


def policy_named(value: str) -> RestartPolicy:
    """Return the policy for a value such as "on-failure:3", or for a `condition` of `deploy.restart_policy`."""
    condition, _, attempts = value.partition(":")
    if condition in ("", "no", "none"):
        return NEVER
    restarts_max = int(attempts or 0) or None
    return RestartPolicy(after_failure=True, after_success=condition != "on-failure", restarts_max=restarts_max)


def check_restart(value: str, source: str, place: str) -> None:
    """Raises BadInput.  An empty value stands for a missing key."""
    problem = f'is {value!r:.60}; write "no", "always", "unless-stopped", "on-failure" or "on-failure:3"'
    require(not value or _VALUE.fullmatch(value) is not None, source, place, problem)
