"""A value is shown as it was returned, also if it repeats an element, and the calls that made the copies are marked."""

from pathlib import Path

import pytest

from checkers.compose import check
from checkers.history import SetRead, SetReadEncoder
from harness.backends.simulator.messages import Message
from harness.cli.parser import main
from harness.explain.copies import carriers
from harness.explain.values import set_of, set_words, value_words
from tests.checkers.histories import Book, header

MANY = list(range(100, 160))


def words_of_last(*replies, about=None) -> str:
    encoder = SetReadEncoder()
    values = [encoder.encode(node=0, object="s", op=op, value=reply) for op, reply in enumerate(replies)]
    return set_words(set_of(values[-1], values.__getitem__), about, elements_max=8)


@pytest.mark.parametrize(
    ("replies", "about", "shown"),
    [
        ([[1, 1]], 1, "[1, 1]"),
        ([[1, 2], [2, 1, 2, 2]], None, "[2, 1, 2, 2]"),
        ([[1, 1], [1]], 1, "{1}"),
        ([[1, "1"]], None, "{1, '1'}"),
        ([MANY, [*MANY, 130]], 130, "61 elements, with 130 twice"),
        ([[*MANY, 130, 130, 140]], None, "63 elements, with 130 3 times, 1 other more than once"),
        ([[*MANY, 130]], 7, "61 elements, without 7, 1 other more than once"),
        ([MANY], 130, "60 elements, with 130"),
    ],
)
def test_a_set(replies, about, shown):
    assert words_of_last(*replies, about=about) == shown


def test_an_older_history_has_the_copies_but_not_their_order():
    read = SetRead(base=None, add=[2, 1], twice=[2])
    assert set_words(set_of(read, {}.get), None, elements_max=8) == "{1, 2, 2}"


@pytest.mark.parametrize(
    ("value", "end"),
    [
        ([*MANY[:30], 129, *MANY[30:]], "159], with 129 twice"),
        ([["append", 1, 1], ["r", 1, [*MANY[:30], 129, *MANY[30:]]]], "159]]], with 129 twice"),
        ({"entries": [[at, at] for at in (*MANY[:30], 129, *MANY[30:])]}, "]]}, with [129, 129] twice"),
        ([["r", 1, MANY], ["r", 1, MANY], ["append", 1, 1]], "['append', 1, 1]]"),
        ([1, 1, 1], "[1, 1, 1]"),
    ],
)
def test_a_value_that_loses_its_middle_names_what_it_repeats(value, end):
    assert value_words(value).endswith(end)


def test_a_duplicate_cites_each_add_that_began_before_the_read():
    book = Book(header(nodes=1, s="gset"))
    book.add(0, 7)
    book.add(0, 8)
    book.add(0, 7)
    book.read(0, [7, 8, 7])
    book.add(0, 7)
    (found,) = check(book.history, names=["set_full"]).results[0].anomalies
    assert (found.name, found.events) == ("duplicate", [3, 7, 9])


def test_the_messages_that_name_a_repeated_element_are_found():
    labels = ['POST /charge ["job", 1]', "HTTP/1.1 200 OK", 'POST /charge ["job", 11]', "set1 -1", "charge?order=1"]
    messages = [Message(at, 0, 1, label, 1, "delivered") for at, label in enumerate([*labels, "later 1"])]
    assert [message.sent for message in carriers(messages, 1, begin=0, end=4)] == [0, 4]


TWICE = """
async def start(node):
    return Twice()

class Twice:
    def __init__(self):
        self.elements = []

    async def add(self, key, value):
        self.elements += [value, value]

    async def read(self, key):
        return self.elements
"""
SUBJECT = """
name = "twice"
adapter = "twice.py"
types = ["gset"]
durable = false
roles = { front = {}, worker = { nodes = 2, load = false } }
"""
CAMPAIGN = 'name = "own"\nshows = "y"\nload.duration_s = 0.3\nworkloads = [{ type = "gset", rate = 10, objects = 1 }]\n'


def test_the_terminal_and_the_page_have_both_copies_the_add_and_the_roles(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    for name, text in {"twice.py": TWICE, "subject.toml": SUBJECT, "own.toml": CAMPAIGN}.items():
        Path(name).write_text(text)
    assert main(["run", "own.toml", "--subject", "subject.toml"]) == 1
    assert "node 0 (front): read gset0: [1, 1]" in capsys.readouterr().out
    main(["show"])
    cited = [line.partition(" s  ")[2] for line in capsys.readouterr().out.splitlines() if line.startswith("  >")]
    assert cited == ["node 0 (front): add 1 to gset0: done", "node 0 (front): read gset0: [1, 1]"]
    main(["report"])
    (page,) = (file.read_text() for file in Path("store").rglob("own-*.html"))
    assert "returns [1, 1]" in page and ">node 0 (front)</text>" in page and '"node 2 (worker)"' in page
