"""The examples with which the guides to latency, registers and owned keys begin are those that other tests run."""

import tomllib

import pytest

from tests.docs.test_examples import DOCS, blocks

EXAMPLES = DOCS / "examples"


@pytest.mark.parametrize(
    ("page", "example"),
    [("latency", "retry-storm"), ("linearizability", "quorum-register"), ("owned-keys", "aiocluster")],
)
def test_the_subject_of_a_guide_is_that_of_its_example(page: str, example: str) -> None:
    shown = tomllib.loads(blocks(f"guides/{page}.md", "toml")[0])
    whole = tomllib.loads((EXAMPLES / example / "subject.toml").read_text())
    assert shown == {key: whole[key] for key in shown}


def test_the_adapter_for_owned_keys_is_that_of_the_example() -> None:
    (shown,) = blocks("guides/owned-keys.md", "python")
    assert (EXAMPLES / "aiocluster/adapter.py").read_text().endswith(shown.removeprefix("# adapter.py\n"))
