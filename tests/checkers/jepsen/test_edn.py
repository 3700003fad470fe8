"""Our EDN reader agrees with edn-format, and raises only its own error."""

from collections.abc import Mapping, Sequence
from contextlib import suppress

import edn_format
from hypothesis import given
from hypothesis import strategies as st

from checkers.history import HistoryError
from checkers.jepsen import edn
from checkers.jepsen.formats import rows
from checkers.jepsen.pairing import pair

KEYWORDS = st.from_regex(r"[a-z][a-z0-9?-]{0,5}", fullmatch=True).map(edn_format.Keyword)
PLAIN = st.none() | st.booleans() | st.integers() | st.floats(-1e9, 1e9) | st.text(max_size=8)
VALUES = st.recursive(
    PLAIN | KEYWORDS | st.frozensets(st.integers(), max_size=3),
    lambda inner: st.lists(inner) | st.tuples(inner, inner) | st.dictionaries(KEYWORDS | st.integers(), inner),
    max_leaves=6,
)


def as_ours(value):
    if isinstance(value, Mapping):
        return {as_ours(key): as_ours(inner) for key, inner in value.items()}
    if isinstance(value, Sequence) and not isinstance(value, str):
        return tuple(map(as_ours, value))
    return value.name if isinstance(value, edn_format.Keyword) else value


@given(
    st.lists(st.dictionaries(KEYWORDS, VALUES, max_size=4), max_size=3), st.sampled_from(["\n", ",", " ; x\n #_ 1 "])
)
def test_both_paths_read_what_the_library_reads(events, between):
    text = f"[{between.join(map(edn_format.dumps, events))}]"
    expected = as_ours(edn_format.loads(text, write_ply_tables=False))
    assert edn.loads(text) == tuple(value for _, value in edn.items(text)) == expected


@given(
    st.lists(st.dictionaries(st.sampled_from(["f", "value", "key", "fx"]).map(edn_format.Keyword), VALUES), max_size=3)
)
def test_lines_are_read_like_a_vector(events):
    text = "".join(f"{edn_format.dumps(event)}\n" for event in events)
    assert list(rows(text)) == list(rows(f"[{text}]"))


@given(st.lists(PLAIN))
def test_the_library_reads_what_we_write(values):
    assert list(edn_format.loads(edn.dumps(values), write_ply_tables=False)) == values


def test_what_clojure_prints_beyond_edn():
    text = r'#jepsen.history.Op{:a 1/2 :b [7N 1.5M \a \newline ##Inf] :c #object[x.Y 0x1f "y"] :d #:n{:e a.b/c}}'
    assert edn.loads(text) == {
        "a": 0.5,
        "b": (7, 1.5, "a", "\n", float("inf")),
        "c": ("x.Y", 31, "y"),
        "d": {"e": "a.b/c"},
    }


@given(st.lists(st.sampled_from([*'{}[]()"\\#;_/,\n 01', ":type ", ":invoke ", ":f ", ":process "])).map("".join))
def test_any_text_gives_calls_or_one_line(text):
    with suppress(HistoryError):
        assert all(call.action for call in pair(rows(text)).calls)
