"""What a liar makes of single messages, with a protocol small enough to read."""

import json
from hashlib import blake2b
from random import Random
from typing import get_args

import pytest
from hypothesis import given
from hypothesis import strategies as st

from faults.kinds.liar import Liar, Way
from faults.kinds.lie import Change, Lie
from faults.lies.hooks import Hooks, Unanswered
from faults.lies.memory import Memory
from faults.lies.speaker import Speaker
from faults.lies.trees import MISSING, kind_of

NAMES = ["n0", "n1", "n2", "n3"]
LIAR = 3
SECOND = 1_000_000_000


def hash_of(value):
    return blake2b(json.dumps(value, sort_keys=True, default=repr).encode(), digest_size=12).hexdigest()


def signed(part, node):
    return {**part, "sig": hash_of([node, {key: value for key, value in part.items() if key != "sig"}])}


def is_valid(part):
    return signed(part, NAMES.index(part["signer"])) == part


def message(type, node, **fields):
    return signed({"type": type, **fields, "signer": NAMES[node]}, node)


def proposal(round, txs, node=LIAR, **fields):
    block = {"txs": txs, "height": round, **fields}
    return message("propose", node, round=round, block=block, hash=hash_of(block))


def vote(node, about):
    return message("vote", node, round=about["round"], hash=about["hash"])


def certificate(votes, form):
    entries = {
        "whole": votes,
        "objects": [{"signer": one["signer"], "sig": one["sig"]} for one in votes],
        "pairs": [[one["signer"], one["sig"]] for one in votes],
        "table": {one["signer"]: one["sig"] for one in votes},
    }
    return {"round": votes[0]["round"], "hash": votes[0]["hash"], "votes": entries[form]}


def votes_in(certificate):
    entries = certificate["votes"]
    pairs = entries.items() if isinstance(entries, dict) else entries
    pairs = [(one["signer"], one["sig"]) if isinstance(one, dict) else one for one in pairs]
    statement = {"type": "vote", "round": certificate["round"], "hash": certificate["hash"]}
    return [{**statement, "signer": name, "sig": sig} for name, sig in pairs]


class Mouth:
    """Node 3.  With `slow`, each answer of a hook comes later, as that of a Maelstrom program does."""

    def __init__(self, *, slow=False):
        self.now, self.keys_used, self.claims = 0, set(), []
        self.memory = Memory(NAMES)
        self.speaker = Speaker(LIAR, self.memory, Hooks(self.refuse if slow else self.answer))

    def refuse(self, question):
        raise Unanswered(question)

    def answer(self, question):
        self.keys_used.add(question.node)
        if question.hook == "sign":
            return signed(question.part, question.node) if "type" in question.part else question.part
        return hash_of(question.part) if "txs" in question.part else None

    def lies(self, kind, *changes, peers=(0,), **options):
        lie = Lie(node=LIAR, peers=peers, kind=kind, changes=changes, **{"keeps_ns": SECOND, **options})
        self.speaker.begin("lie", lie, self.now)

    def finish(self, work):
        self.now += 20_000_000
        try:
            question = next(work)
            while True:
                question = work.send(self.answer(question))
        except StopIteration as end:
            speech = end.value
        self.claims += [" ".join(told.claim) for told in (*speech.before, *speech.after) if told.claim]
        return speech

    def sends(self, tree, peer=0):
        before, has_truth, after = self.finish(self.speaker.sends(self.memory.remember(LIAR, tree), peer, self.now))
        trees = [*(told.tree for told in before), *([tree] if has_truth else []), *(told.tree for told in after)]
        return [one for one in trees if one is not MISSING]

    def hears(self, node, tree):
        return [
            told.tree for told in self.finish(self.speaker.hears(self.memory.remember(node, tree), self.now)).before
        ]


FORK = Change("drop", ("block", "txs"), 0)


@pytest.fixture(params=["at once", "later"])
def mouth(request):
    mouth = Mouth(slow=request.param == "later")
    yield mouth
    assert mouth.keys_used <= {LIAR}


def test_a_number_is_changed_and_signed(mouth):
    mouth.lies("vote", Change("add", ("round",), 2), keeps_ns=0)
    (told,) = mouth.sends(message("vote", LIAR, round=1))
    assert told["round"] == 3 and is_valid(told)
    assert mouth.claims == ['tells that `round` is 3, not 1, and signs that (in its "vote")']


def test_another_block_has_its_hash_and_only_the_named_peer_gets_it(mouth):
    mouth.lies("propose", FORK)
    true = proposal(1, [7, 8])
    assert mouth.sends(true, peer=1) == [true]
    assert mouth.sends(true, peer=0) == [proposal(1, [8])]


def test_without_matching_the_hash_stays(mouth):
    mouth.lies("propose", FORK, matching=False)
    true = proposal(1, [7, 8])
    (told,) = mouth.sends(true)
    assert (told["block"]["txs"], told["hash"]) == ([8], true["hash"]) and is_valid(told)


@pytest.mark.parametrize(("truth", "order"), [("first", [[7], []]), ("last", [[], [7]])])
def test_one_peer_may_get_both_versions(mouth, truth, order):
    mouth.lies("propose", FORK, truth=truth)
    assert [told["block"]["txs"] for told in mouth.sends(proposal(1, [7]))] == order


def test_a_lie_is_kept_up_in_votes_and_in_later_blocks_until_its_time_is_over(mouth):
    mouth.lies("propose", FORK)
    true = proposal(1, [7])
    (told,) = mouth.sends(true)
    assert mouth.sends(vote(LIAR, true)) == [vote(LIAR, told)]
    assert mouth.sends(vote(LIAR, true), peer=1) == [vote(LIAR, true)]
    child = proposal(2, [9], parent=true["hash"])
    assert mouth.sends(child) == [proposal(2, [9], parent=told["hash"])]
    mouth.now += SECOND
    assert mouth.sends(vote(LIAR, true)) == [vote(LIAR, true)]


def test_a_lie_waits_for_a_message_that_it_fits(mouth):
    mouth.lies("propose", FORK)
    assert mouth.sends(proposal(1, [])) == [proposal(1, [])]
    assert mouth.sends(proposal(2, [7])) == [proposal(2, [])]


def test_silence_lasts_and_spares_other_kinds(mouth):
    mouth.lies("vote", Change("remove"))
    first, second = proposal(1, []), proposal(2, [])
    assert [mouth.sends(one) for one in (vote(LIAR, first), second, vote(LIAR, second))] == [[], [second], []]


@pytest.mark.parametrize("form", ["whole", "objects", "pairs", "table"])
@pytest.mark.parametrize(
    ("others", "voters", "valid"),
    [
        ("dropped", ["n0", "n3"], 2),
        ("repeated", ["n0", "n3", "n3"], 3),
        ("forged", ["n0", "n1", "n3"], 2),
        ("unsigned", ["n0", "n1", "n3"], 2),
    ],
)
def test_a_certificate_for_the_lie_has_the_votes_that_the_liar_can_have(mouth, form, others, voters, valid):
    mouth.lies("propose", FORK, others=others)
    true = proposal(1, [7])
    (told,) = mouth.sends(true)
    for node, about in ((0, told), (1, true), (2, true)):
        mouth.hears(node, vote(node, about))
    votes = [vote(node, true) for node in (1, 2, LIAR)]
    (decided,) = mouth.sends(message("decide", LIAR, proof=certificate(votes, form)))
    forged = votes_in(decided["proof"])
    if form == "table" and others == "repeated":  # its keys cannot repeat
        voters, valid = voters[:2], 2
    assert is_valid(decided) and decided["proof"]["hash"] == told["hash"]
    assert sorted(one["signer"] for one in forged) == voters
    assert sum(map(is_valid, forged)) == valid


def test_an_old_certificate_brings_its_block_along(mouth):
    first, second = proposal(1, [1], node=0), proposal(2, [2], node=1)
    old, new = (certificate([vote(node, about) for node in range(3)], "pairs") for about in (first, second))
    mouth.hears(1, proposal(2, [2], node=1, parent=first["hash"], proof=old))
    mouth.lies("propose", Change("old", ("block", "proof"), 1))
    told = mouth.sends(proposal(3, [3], parent=second["hash"], proof=new))
    assert told == [proposal(3, [3], parent=first["hash"], proof=old)]


def test_a_heard_proposal_becomes_the_liars_own_and_is_backed_by_a_vote(mouth):
    earlier = proposal(1, [1], node=0)
    mouth.hears(0, earlier)
    mouth.sends(vote(LIAR, earlier))
    mouth.lies("propose", FORK, Change("name", (), LIAR), heard=True, backing="at-once", others="dropped")
    assert mouth.hears(1, proposal(2, [7], node=1)) == [proposal(2, []), vote(LIAR, proposal(2, []))]


def test_a_lie_may_wait_with_its_votes_until_a_peer_repeats_it(mouth):
    earlier, true = proposal(1, [1]), proposal(2, [7])
    mouth.sends(earlier)
    mouth.sends(vote(LIAR, earlier))
    mouth.lies("propose", FORK, backing="if-believed")
    (told,) = mouth.sends(true)
    assert mouth.sends(vote(LIAR, true)) == [vote(LIAR, true)]
    assert mouth.hears(1, vote(1, true)) == [] and not mouth.speaker.believed()
    assert mouth.hears(0, vote(0, told)) == [vote(LIAR, told)]
    assert [story.believer for story in mouth.speaker.believed()] == [0]


def test_a_signature_in_another_name_is_made_with_the_liars_key(mouth):
    mouth.lies("vote", Change("name", (), 1), others="forged")
    (told,) = mouth.sends(message("vote", LIAR, round=1))
    assert told == signed({"type": "vote", "round": 1, "signer": "n1"}, LIAR)


def test_a_protocols_own_names_are_learned():
    memory = Memory(NAMES)
    for round in range(3):
        for node in range(4):
            memory.remember(node, {"type": "vote", "round": round, "replica": 10 + node})
    assert memory.names.author({"round": 11, "replica": 12}) == 2
    assert memory.names.renamed({"round": 12, "replica": 12}, 3) == {"round": 12, "replica": 13}


@pytest.mark.parametrize(
    ("tree", "kind"),
    [
        ({"type": "vote", "round": 1}, "vote"),
        ({"body": {"kind": 2, "phase": "commit"}, "sig": "00"}, "2 commit"),
        (["prepare", 4], "prepare"),
        ({"view": 1, "hash": "00"}, "view,hash"),
    ],
)
def test_the_kind_of_a_message(tree, kind):
    assert kind_of(tree) == kind


PLAIN = st.sampled_from([None, True, 0, 1, 2, 1.5, 1 << 40, "", "vote", "x" * 8 + "1", b"12345678", *NAMES])
KEYS = st.sampled_from(["type", "signer", "sig", "txs", "hash", "round", "votes", 0, *NAMES[:2]])
TREES = st.recursive(
    PLAIN,
    lambda inner: st.lists(inner, max_size=3) | st.tuples(inner, inner) | st.dictionaries(KEYS, inner, max_size=5),
)


@given(
    st.lists(st.dictionaries(KEYS, TREES, max_size=5) | st.lists(TREES, max_size=3), min_size=1, max_size=6),
    st.integers(),
)
def test_no_message_breaks_the_liar_or_gets_it_another_key(trees, seed):
    mouth, random = Mouth(), Random(seed)
    mouth.answer = lambda question: (
        mouth.keys_used.add(question.node)
        or ({**question.part, "sig": hash_of(repr(question))} if question.hook == "sign" else hash_of(repr(question)))
    )
    mouth.speaker = Speaker(LIAR, mouth.memory, Hooks(mouth.answer))
    liar = Liar(nodes=(LIAR,), seed=seed, round_ns=SECOND // 10, rate=100, ways=get_args(Way), volley=2)
    mouth.speaker.begin("liar", liar, 0)
    true = repr(trees)
    for tree in random.choices(trees, k=40):
        mouth.sends(tree, random.randrange(3)) if random.random() < 0.6 else mouth.hears(random.randrange(3), tree)
    assert mouth.keys_used <= {LIAR} and repr(trees) == true


def test_a_liar_changes_a_request_of_a_client_and_takes_its_signature_away(mouth):
    mouth.speaker.begin("liar", Liar(nodes=(LIAR,), seed=1, round_ns=SECOND // 10, rate=100, ways=("unsigned",)), 0)
    true = message("records", LIAR, records=[{"value": 7, "sig": hash_of("the client")}])
    told = [one for _ in range(20) for one in mouth.sends(true) if is_valid(one)]
    assert any(record["value"] != 7 and not record.get("sig") for one in told for record in one["records"])
