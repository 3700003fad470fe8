"""The manual's adapter for transactions gives each of the driver's errors the outcome that the page names."""

import sys
from types import SimpleNamespace

import pytest

from harness.subjects.subject import read_subject
from knhk import Refused
from tests.docs.test_examples import blocks

(ADAPTER,) = blocks("guides/transactions.md", "python")


class DatabaseError(Exception):
    pass


class Connection:
    """Stands in for pg8000's.  `commit` raises `error`, if there is one."""

    def __init__(self, user, **options):
        self.lists, self.verbs, self.error = {}, [], None

    def run(self, statement, key=None, value=None):
        verb = statement.split()[0]
        self.verbs.append(verb)
        if verb == "commit" and self.error:
            raise self.error
        if verb == "insert":
            self.lists.setdefault(key, []).append(value)
        return [[list(self.lists[key])]] if verb == "select" and key in self.lists else []


@pytest.fixture
def client(monkeypatch):
    native = SimpleNamespace(Connection=Connection, DatabaseError=DatabaseError)
    monkeypatch.setitem(sys.modules, "pg8000", SimpleNamespace(native=native))
    monkeypatch.setitem(sys.modules, "pg8000.native", native)
    adapter = {}
    exec(ADAPTER, adapter)
    return adapter["Client"](node=None)


def test_the_subject_is_one_server_that_claims_to_be_serializable(tmp_path):
    (tmp_path / "adapter.py").write_text(ADAPTER)
    (tmp_path / "subject.toml").write_text(blocks("guides/transactions.md", "toml")[0])
    subject = read_subject(tmp_path / "subject.toml")
    assert (subject.types, subject.consistency, subject.nodes) == (("list-append",), "serializable", 1)


def test_the_reads_are_filled_in(client):
    steps = [["r", 4, None], ["append", 4, 17], ["r", 4, None]]
    assert client.txn(steps) == [["r", 4, []], ["append", 4, 17], ["r", 4, [17]]]
    assert client.db.verbs == ["begin", "select", "insert", "select", "commit"]


@pytest.mark.parametrize("code", ["40001", "40P01"])
def test_a_conflict_is_rolled_back_and_refused(client, code):
    client.db.error = DatabaseError({"C": code, "M": "a conflict"})
    with pytest.raises(Refused, match="a conflict"):
        client.txn([["append", 4, 17]])
    assert client.db.verbs[-1] == "rollback"


@pytest.mark.parametrize("error", [ConnectionResetError(), DatabaseError({"C": "57P01", "M": "shutting down"})])
def test_any_other_error_leaves_the_outcome_unknown(client, error):
    client.db.error = error
    with pytest.raises(type(error)):
        client.txn([["append", 4, 17]])
    assert client.db.verbs == ["begin", "insert", "commit"]
