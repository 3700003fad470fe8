"""The list specification passes correct texts, and objects to texts that agree on a wrong value."""

from itertools import permutations

import pytest

from checkers.laws.judge import Meaning
from checkers.laws.runs import SHORT_RUNS_MAX
from checkers.types.update import Update
from knhk import LawBroken, Mesh, Untested, laws, meanings
from tests.checkers.laws.texts import Fugue, Halves, OlderFirst, Orphans, Rga
from tests.further_cases import nightly


class TwoLetters(Rga):
    alphabet = "ab"


class OneLetter(Fugue):
    alphabet = "a"


class ListOfRecords(Rga):
    def requests(self, fresh):
        return [[*request[:2], *({"id": [letter]} for letter in request[2:])] for request in super().requests(fresh)]

    def value(self):
        return [self.letters[name] for name in self.visible()]


class OrphansWithThreeLetters(Orphans):
    alphabet = "abc"


@pytest.mark.parametrize(
    ("kind", "meaning"),
    [
        (Halves, meanings.sequence),
        (Rga, meanings.weak_sequence),
        (TwoLetters, meanings.sequence_without_interleaving),
        (Fugue, meanings.sequence_without_interleaving_both_ways),
        *nightly((ListOfRecords, meanings.sequence), (OneLetter, meanings.sequence_without_interleaving_both_ways)),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
@pytest.mark.parametrize(("examples", "short_runs_max"), [(3, 200), *nightly((10, SHORT_RUNS_MAX))])
def test_a_correct_text_passes(kind, meaning, examples, short_runs_max, capsys, monkeypatch):
    monkeypatch.setattr("checkers.laws.short.SHORT_RUNS_MAX", short_runs_max)
    laws(kind, meaning=meaning, max_examples=examples)()
    assert "the meaning judged" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("kind", "meaning", "objection"),
    [
        (OlderFirst, meanings.sequence, r"shows 'ab', but \('insert', 0, 'b'\) must give 'ba'"),
        (Orphans, meanings.weak_sequence, "must give|contradicts"),
        (OrphansWithThreeLetters, meanings.sequence, "must give|contradicts"),
        (Halves, meanings.sequence_without_interleaving, "were typed as one word"),
        (Rga, meanings.sequence_without_interleaving_both_ways, "were typed as one word"),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_a_wrong_text_gives_a_script_that_fails_again(kind, meaning, objection):
    with pytest.raises(LawBroken, match=objection) as broken:
        laws(kind, meaning=meaning, derandomize=True)()
    _, *script = str(broken.value).splitlines()
    with pytest.raises(LawBroken, match=objection):
        exec("\n".join(line.strip() for line in script), {kind.__name__: kind})


def judged(meaning: Meaning, edits):
    """Give a new judge the edits, each as (request, past, value).  Each is by another replica."""
    judge = meaning.judge()
    for number, (request, past, value) in enumerate(edits):
        judge.note(Update(request, number, past), number, number)
        assert judge.objection(past | 1 << number, value) is None
    return judge


AROUND_A_DELETED_LETTER = [
    (("insert", 0, "x"), 0, "x"),
    (("insert", 0, "a"), 1, "ax"),
    (("insert", 1, "b"), 1, "xb"),
    (("delete", 0), 1, ""),
]


def test_only_the_strong_specification_keeps_the_order_around_a_deleted_letter():
    assert judged(meanings.sequence, AROUND_A_DELETED_LETTER).objection(0b1111, "ab") is None
    assert "contradicts" in judged(meanings.sequence, AROUND_A_DELETED_LETTER).objection(0b1111, "ba")
    assert judged(meanings.weak_sequence, AROUND_A_DELETED_LETTER).objection(0b1111, "ba") is None


@pytest.mark.parametrize("value", ["a", "axb", "abb", "ac"])
def test_a_lost_or_further_letter_is_named(value):
    objection = judged(meanings.sequence, AROUND_A_DELETED_LETTER).objection(0b1111, value)
    assert objection == "its updates leave the items ['a', 'b'], in some order"


@pytest.mark.parametrize("letters", ["abc", "aab"])
def test_three_pairs_of_concurrent_letters_must_fit_one_order(letters):
    """The oracle tries each order of the three elements."""
    pairs = [(0, 1), (1, 2), (0, 2)]
    for reversed_pairs in range(8):
        judge = judged(meanings.sequence, [(("insert", 0, letter), 0, letter) for letter in letters])
        shown = {}
        for index, (first, second) in enumerate(pairs):
            text = letters[first] + letters[second]
            shown[first, second] = text[::-1] if reversed_pairs >> index & 1 else text
        objections = [judge.objection(1 << first | 1 << second, text) for (first, second), text in shown.items()]
        some_order_fits = any(
            all("".join(letters[n] for n in order if n in pair) == text for pair, text in shown.items())
            for order in permutations(range(3))
        )
        assert (objections == [None] * 3) == some_order_fits, shown


def test_too_many_equal_letters_leave_the_value_open():
    judge = judged(meanings.sequence, [(("insert", 0, "a"), 0, "a")] * 4)
    assert judge.objection(0b1111, "aaaa") is ...


@pytest.mark.parametrize(
    ("request_", "refusal"),
    [(("insert", 0, "a", "b", "c"), "does not understand"), (("insert", 0, "a", "bold"), "does not understand")],
)
def test_a_request_of_another_form_is_refused(request_, refusal):
    class Lenient(Rga):
        def do(self, request):
            return super().do(request[:3])

    a, _ = Mesh(Lenient, 2, meaning=meanings.sequence)
    with pytest.raises(Untested, match=refusal):
        a.do(request_)
