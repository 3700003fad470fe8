"""The check for mentions of releases finds them."""

import pytest

from tests.releases import complaints
from tests.test_repository import plant


@pytest.mark.parametrize(
    "text", ["# before 0.7.0.", '"""Plans of earlier\n    releases"""', "# An older plan has none"]
)
def test_only_a_reader_may_mention_a_release(tmp_path, text):
    plant(tmp_path, {"harness/run/runner.py": text, "harness/plan/old_plans.py": text})
    (complaint,) = complaints(tmp_path)
    assert complaint.startswith("harness/run/runner.py: mentions")


def test_an_address_and_the_release_of_a_lock_are_no_mentions(tmp_path):
    plant(tmp_path, {"faults/link.py": "# 10.0.1.2, 0.0.0.0 and 127.0.0.1; a release wakes one waiter"})
    assert complaints(tmp_path) == []
