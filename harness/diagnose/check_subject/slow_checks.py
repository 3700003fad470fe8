"""Names the health checks of a compose project for whose first run each start waits long."""

from __future__ import annotations

from collections.abc import Iterator

from harness.backends.containers.compose.health_check import health_check
from harness.subjects.compose.project import ComposeProject

LONG_S = 10.0
NEW_ENGINE = "1.46"


def slow_check_notes(project: ComposeProject) -> Iterator[str]:
    """Yield a note for each such check that another service waits for.  A check of an image is not seen here."""
    services = project.config["services"]
    waits = (wait for spec in services.values() for wait in spec.get("depends_on", {}).items())
    awaited = {name for name, wait in waits if wait["condition"] == "service_healthy" and name in services}
    for name in sorted(awaited):
        check = health_check(services[name], {}, api_version=NEW_ENGINE)
        if check is None:
            continue
        first_s = check.start_interval_s if check.start_period_s else check.interval_s
        if first_s >= LONG_S:
            yield (
                f"each run in real containers waits {first_s:g} s for the first health check of {name}; if that check "
                f"passes only when {name} is ready, give it `healthcheck: {{interval: 1s, retries: 60}}` in a further "
                "compose file, and list that file in `compose`"
            )
