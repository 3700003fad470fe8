"""Lets pytest find a bundled campaign by its path without the topic, such as harness/campaigns/halves.toml."""

from pathlib import Path

import pytest

from harness.plan.bundled import in_topic


def pytest_configure(config: pytest.Config) -> None:
    for index, argument in enumerate(config.args):
        path, separator, test = argument.partition("::")
        if found := in_topic(Path(path)):
            config.args[index] = f"{found}{separator}{test}"
