"""The reader of blocks gives what the reader of whole texts gives: the same events, notes and errors."""

import json
from random import Random

import pytest

from checkers.history import HistoryError
from checkers.jepsen import edn, streams
from checkers.jepsen.formats import Reading, decode, rows
from checkers.jepsen.streams import stream
from tests.further_cases import nightly

STRINGS = ["", "a b", "[1 2]", "]", ":type :ok", ", :value [", "nil", "null", '"', "\\", "}\n{", "é", "; x", "\udc80"]
KEYWORDS = [edn.Keyword(name) for name in ("r", "append", "x", "nil", "null", "vanilla", "a-b", "a.b", "true", "value")]
ATOMS = [None, True, False, 0, -1, 2**63, 2**64 + 1, -(10**30), 0.1, 1e30, *STRINGS, *KEYWORDS]
DAMAGE = [
    *'[]{}()",:;\\#\n\r\t\0\x1b -.0eN',
    *(
        "nil",
        "null",
        "true",
        "#_",
        "\r\n",
        "\n\n",
        "\x1b[0m",
        "\udcff",
        "\ufeff",
        "\u0663",
        "\xa0",
        "1x",
        " :f :g",
        "NaN",
    ),
]
FRAMES = [*[("", "", "")] * 6, ("[", "", "]"), ("[\n", ",", "\n]"), ("(", "\n ", ")"), ("[", ",", "")]


def value(random, depth=0):
    kind = random.random()
    if kind < 0.5 or depth > 3:
        return random.choice(ATOMS) if random.random() < 0.4 else random.randrange(10 ** random.randrange(1, 12))
    inner = [value(random, depth + 1) for _ in range(random.randrange(4))]
    return inner if kind < 0.95 else {random.choice(KEYWORDS): inner}


def event(random, unusual):
    key = random.randrange(1000)
    steps = [[KEYWORDS[0], key, random.choice([None, [], [1, 2]])], [KEYWORDS[1], key, 3]]
    fields = {"index": key, "time": 10**9 + key, "process": key % 5, "value": steps}
    fields |= {"type": edn.Keyword(random.choice(["invoke", "ok"])), "f": edn.Keyword("txn")}
    while random.random() < unusual:
        fields[random.choice([*fields, "value", "value", "error", "key", "final", "final?"])] = value(random)
    kept = [(edn.Keyword(name), inner) for name, inner in fields.items() if random.random() > unusual / 10]
    return dict(random.sample(kept, len(kept)))


def in_one_layout(event):
    order = ["index", "time", "type", "process", "f", "value"]
    return edn.dumps(dict(sorted(event.items(), key=lambda field: [*order, field[0]].index(field[0]))))


def outcome(read):
    reading = Reading()
    try:
        return repr(list(read(reading))), reading
    except HistoryError as error:
        return str(error), None


@pytest.mark.parametrize(
    "dumps",
    [
        json.dumps,
        edn.dumps,
        lambda event: f"#a.Op{edn.dumps(event).replace(', :', ' :')}",
        in_one_layout,
        lambda event: f"#a.Op{in_one_layout(event).replace(', :', ' :')}",
    ],
)
@pytest.mark.parametrize("texts", [150, *nightly(1000)])
def test_blocks_give_what_the_whole_text_gives(dumps, texts):
    refused = 0
    for seed in range(texts):
        random = Random(seed)
        unusual, end = random.choice([0, 0.2, 0.6]), random.choice(["\n", "\n", "\r\n"])
        opener, between, closer = random.choice(FRAMES)
        text = f"{between}{end}".join(dumps(event(random, unusual)) for _ in range(6))
        text = random.choice(["", "", "\ufeff"]) + opener + text + closer + end
        for _ in range(random.choice([0, 0, 1, 2])):
            place = random.randrange(len(text))
            text = text[:place] + random.choice(DAMAGE) + text[place + random.randrange(2) :]
        data = text.encode("utf-8", "surrogateescape")[: random.choice([None, None, -random.randrange(1, 99)])]
        size = random.choice([7, 250, 9999])
        chunks = [data[place : place + size] for place in range(0, len(data), size)]
        whole = outcome(lambda reading, data=data: rows(decode(data), reading))
        assert outcome(lambda reading, chunks=chunks: stream(chunks, reading)) == whole, (seed, data)
        refused += whole[1] is None
    assert 0.1 < refused / texts < 0.6


@pytest.mark.parametrize(
    ("dumps", "opener", "end"),
    [(json.dumps, "", ""), (json.dumps, "[", ","), (edn.dumps, "", ""), (edn.dumps, "(", "")],
)
def test_usual_transactions_are_read_as_they_come_and_without_the_slow_readers(dumps, opener, end, monkeypatch):
    for module, name in ((streams, "rows"), (streams, "row"), (edn, "first")):
        monkeypatch.delattr(module, name)
    random = Random(1)
    chunks = iter([f"{opener * (not line)}{dumps(event(random, 0))}{end}\n".encode() for line in range(50)])
    events = stream(chunks, Reading())
    assert [next(events)[0] for _ in range(20)] == list(range(1, 21))
    assert len(list(chunks)) == 30


@pytest.mark.parametrize(
    "value", ["[[:r :x nil] [:w :y -1]]", "[[:r :nil null]]", "[[:r :vanilla nil]]", "[[:r 1 [2]]] []", "[[:r 1 [2]]"]
)
def test_a_value_in_the_usual_layout_is_read_as_in_any_other(value):
    lines = [f"{{:type :ok, :process 1, :f :txn, :value {steps}}}\n" for steps in ("[[:r 1 nil]]", value, "[[:w 1 2]]")]
    text = "".join(lines)
    assert outcome(lambda reading: stream([text.encode()], reading)) == outcome(lambda reading: rows(text, reading))


def test_lines_in_one_layout_need_no_general_reader(monkeypatch):
    monkeypatch.delattr(streams, "_any_edn")
    random = Random(1)
    text = "".join(f"{in_one_layout(event(random, 0))}\n" for _ in range(20))
    assert list(stream([text.encode()], Reading())) == list(rows(text))


@pytest.mark.parametrize(
    "first",
    [
        *("# lein run test", "; a remark", "(venv) $ lein run", "[main] begins", "[]", "{", "#!/bin/sh", ",", '"'),
        *('{"level": "info"}', '{"type": "info", "message": "begins"}', "{:nodes 5}", "[{:nodes 5}]"),
    ],
)
def test_a_log_may_begin_with_any_line(first):
    lines = [first, "INFO  jepsen.util - 0\t:invoke\t:write\t1", "INFO  jepsen.util - 0\t:ok\t:write\t1"]
    events = stream([f"{line}\n".encode() for line in lines], Reading())
    assert [event[:5] for event in events] == [(2, 0, "invoke", "write", 1), (3, 0, "ok", "write", 1)]
