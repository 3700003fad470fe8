"""The bench for checkers measures what it says: its histories are valid, and a wrong value in them is found."""

from harness.bench import checking


def test_a_history_of_the_bench_is_valid_until_one_value_is_wrong(tmp_path, monkeypatch):
    monkeypatch.setattr(checking, "OBJECTS", 20)
    path = str(tmp_path / "history.jsonl")
    checking.build(path, 600)
    found = checking.measure(path, 1)
    assert found["validity"] == "valid"
    assert found["planted"].startswith("invalid, pncounter")
