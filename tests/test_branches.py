"""The check that workloads and kinds of subjects stay data.  `make check` applies it to the harness."""

import pytest

from tests.branches import complaints


def complaints_about(root, name, line):
    for file, text in {"plan/workloads/owned_keys.py": "\nWORKLOAD = 1", name: line}.items():
        (root / "harness" / file).parent.mkdir(parents=True, exist_ok=True)
        (root / "harness" / file).write_text(text)
    return complaints(root)


@pytest.mark.parametrize(
    ("line", "home"),
    [
        ('op.type == "owned-keys"', "plan/workloads/x.py"),
        ('op.type in (*OTHERS, "owned-keys")', "plan/workloads/x.py"),
        ('KEYS = "owned-keys"', "plan/workloads/x.py"),
        ('PERCENT = {"owned-keys": 1}', "plan/workloads/x.py"),
        ('BUNDLED["owned-keys"]', "plan/workloads/x.py"),
        ("from harness.plan.workloads import owned_keys", "plan/workloads/x.py"),
        ("from harness.plan.workloads.owned_keys import WORKLOAD", "plan/workloads/x.py"),
        ("subject.adapter", "subjects/x.py"),
        ("self._subject.python", "subjects/x.py"),
        ("where.subject.is_asyncio", "subjects/x.py"),
        ("subject.kind.name", "subjects/x.py"),
        ("from harness.subjects.kinds import SERVER", "backends/registry.py"),
        ("from harness.subjects import kinds", "backends/registry.py"),
        ("subject is REFERENCE", "backends/docker/kind.py"),
    ],
)
def test_a_planted_branch_is_found_except_at_its_home(tmp_path, line, home):
    assert complaints_about(tmp_path, home, line) == []
    [complaint] = complaints_about(tmp_path, "run/x.py", line)
    assert complaint.startswith("harness/run/x.py:1: ")


@pytest.mark.parametrize("line", ['Spec(type="owned-keys")', "plan.adapter", "subject.kind.own_clients"])
def test_samples_and_fields_are_allowed(tmp_path, line):
    assert complaints_about(tmp_path, "run/x.py", line) == []
