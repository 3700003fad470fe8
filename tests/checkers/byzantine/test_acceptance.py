"""acceptance: correct nodes accept no forgery and no invalid commit, and answer no frame that they must refuse."""

import pytest

from tests.checkers.histories import the_anomaly
from tests.checkers.signed_histories import AGENTS, Mesh, fault, statement, vote

BYZANTINE, ACCOMPLICE = 3, 2
FLAWED = "f0" * 32


def mesh(*faults, byzantine=(BYZANTINE,)):
    """A history in which node 0 has made and reported the commit A, which all correct nodes have accepted."""
    book = Mesh(byzantine=byzantine, faults=faults)
    book.write(0, 1, level="local", commit=book.commit(0, "A"))
    for node in book.header.core:
        accepts(book, node, "A")
    return book


def accepts(book, node, *ids):
    book.pass_ms(1)
    book.tell(node, "accepted", ids=list(ids))


def sends_flawed(book, *, sender=BYZANTINE, author=BYZANTINE, forged=False):
    book.tell(sender, "flawed", id=FLAWED, author=AGENTS[author], flaw="a flaw", forged=forged)


def judged(book):
    book.phase("done")
    return book.judge("acceptance")


@pytest.mark.parametrize(
    ("author", "forged", "anomaly"),
    [
        (0, True, "forgery-accepted"),
        (BYZANTINE, True, "forgery-accepted"),
        (BYZANTINE, False, "invalid-commit-accepted"),
    ],
)
def test_a_correct_node_must_not_accept_a_flawed_commit(author, forged, anomaly):
    book = mesh()
    sends_flawed(book, author=author, forged=forged)
    accepts(book, 1, FLAWED)
    found = the_anomaly(judged(book), anomaly)
    assert (found.data["node"], found.data["commit"]) == (1, FLAWED)
    assert found.data.get("victim") == (0 if author == 0 else None)


def test_a_byzantine_node_may_accept_a_flawed_commit():
    book = mesh()
    sends_flawed(book, author=0, forged=True)
    accepts(book, BYZANTINE, FLAWED)
    assert judged(book).validity == "valid"


@pytest.mark.parametrize(("voucher", "validity"), [(ACCOMPLICE, "valid"), (BYZANTINE, "invalid")])
def test_only_another_author_can_vouch_for_the_commit_of_a_proven_author(voucher, validity):
    book = mesh(byzantine=(ACCOMPLICE, BYZANTINE))
    book.commit(BYZANTINE, FLAWED)
    sends_flawed(book)
    book.commit(voucher, "V", FLAWED)
    accepts(book, 1, FLAWED, "V")
    assert judged(book).validity == validity


def test_a_commit_that_no_node_has_made_is_a_forgery():
    book = mesh()
    accepts(book, 1, "B")
    found = the_anomaly(judged(book), "forgery-accepted")
    assert found.data == {"node": 1, "commit": "B"}


def test_the_report_of_an_author_may_arrive_late():
    book = mesh()
    accepts(book, 1, "B")
    book.commit(2, "B")
    assert judged(book).validity == "valid"


@pytest.mark.parametrize(("restarts", "validity"), [(False, "valid"), (True, "invalid")])
def test_a_killed_author_may_have_made_the_commit_until_it_has_restarted(restarts, validity):
    book = mesh(fault("f0", "kill", 2))
    accepts(book, 1, "B")
    book.fault("f0", "injected")
    if restarts:
        book.fault("f0", "lifted")
        book.tell(2, "started")
    assert judged(book).validity == validity


def test_a_subject_that_does_not_report_its_commits_is_not_accused():
    book = Mesh(byzantine=(BYZANTINE,))
    book.write(0, 1, level="local", commit="A")
    accepts(book, 1, "A")
    assert judged(book).validity == "valid"


def voted_by(voter):
    book = mesh()
    sends_flawed(book)
    signed = statement(FLAWED, author=BYZANTINE)
    agent, signature = vote(voter, signed)
    book.tell(BYZANTINE, "voted", statement=signed.hex(), voter=agent, signature=signature)
    return book


def test_only_a_byzantine_node_may_vote_for_a_flawed_commit():
    assert the_anomaly(judged(voted_by(1)), "invalid-commit-voted").data["node"] == 1
    assert judged(voted_by(BYZANTINE)).validity == "valid"


def answered_by(node, *faults):
    book = mesh(*faults)
    book.tell(BYZANTINE, "answered", agent=AGENTS[node], flaw="a nonce that is too long")
    return book


def test_only_a_byzantine_node_may_answer_a_bad_frame():
    assert the_anomaly(judged(answered_by(1)), "bad-frame-answered").data["node"] == 1
    assert judged(answered_by(BYZANTINE)).validity == "valid"


def test_a_link_may_have_altered_a_bad_frame_into_a_valid_one():
    altering = fault("f0", "link", links=[(BYZANTINE, 1)], loss=0.1)
    assert judged(answered_by(1, altering)).validity == "valid"
