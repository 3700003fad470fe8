"""`show` explains a verdict from the history alone."""

import pytest

from checkers.history import FIRST_LINE, read_history
from checkers.verdict import Anomaly, CheckResult, Verdict
from harness.cli.parser import main
from harness.explain.event_words import EventWords, between, with_links
from harness.explain.show import explanation
from knhk_mesh.crdt.lwwregister import LWWRegister
from tests.harness.backends.test_determinism import FAULTY


@pytest.fixture(scope="module")
def failed(tmp_path_factory, registers):
    """A run of the planted bug `register_takes_the_last_to_arrive`."""
    store = tmp_path_factory.mktemp("store")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(LWWRegister, "_take", lambda self, write: setattr(self, "_last", write))
        assert main(["run", registers, "--store", str(store)]) == 1
    return (store / "registers" / "latest").resolve()


def test_the_smallest_schedule_is_explained_with_its_contradiction(failed, capsys):
    assert main(["show", str(failed)]) == 0
    said = capsys.readouterr().out
    assert "The last write wins on every node" in said
    assert "the schedule, on" in said and "write 1 to lwwregister0" in said and "wrong-value" in said
    marked = [line.split() for line in said.splitlines() if line.lstrip().startswith("> ")]
    lines = (failed / "smallest" / "history.jsonl").read_text().splitlines()
    assert marked and all('"kind":"complete"' in lines[int(number) - 1] for _, number, *_ in marked)


def test_the_whole_run_is_explained_if_its_history_is_named(failed, capsys):
    assert main(["show", str(failed / "history.jsonl")]) == 0
    assert "knhk shrink searches" in capsys.readouterr().out


def test_an_unknown_run_is_explained_with_the_notes_of_its_verdict(failed):
    verdict = Verdict("unknown", [CheckResult("log", "unknown", [])], notes=["most frequent error (9 times): time-out"])
    lines = list(explanation(read_history(failed / "history.jsonl"), verdict))
    assert lines[-1] == "note: most frequent error (9 times): time-out"


def test_a_lost_write_is_explained_before_the_cycle_that_follows_from_it(failed):
    anomalies = [Anomaly("lost-write", "cause", []), Anomaly("G-single", "consequence", [])]
    verdict = Verdict("invalid", [CheckResult("transactions", "invalid", anomalies)])
    lines = list(explanation(read_history(failed / "history.jsonl"), verdict))
    assert lines.index("lost-write: cause") < lines.index("G-single: consequence")


def test_one_event_is_shown_in_full_between_its_neighbours(tmp_path, capsys):
    campaign = tmp_path / "short.toml"
    campaign.write_text('name = "short"\nshows = "x"\nload.duration_s = 0.5\nworkloads = [{ type = "gset" }]\n')
    assert main(["run", str(campaign), "--store", str(tmp_path)]) == 0
    run = tmp_path / "short" / "latest"
    capsys.readouterr()
    assert main(["show", str(run), "--event", "3"]) == 0
    said = capsys.readouterr().out
    assert said.splitlines()[1].startswith(">     3") and '"kind": ' in said
    assert main(["show", str(run), "--event", "10000000"]) == 64
    assert "no line of an event" in capsys.readouterr().err


EQUIVOCATOR = """
name = "equivocator"
shows = "x"
[cluster]
nodes = 4
roster = true
observe = ["resources"]
[load]
duration_s = 3
[[workloads]]
type = "gset"
rate = 30
stable = 0.5
quorum = 0.5
[[workloads]]
type = "orset"
removes = 0.3
[[faults]]
fault = "byzantine"
strategy = "equivocate"
nodes = [3]
start_s = 0.5
duration_s = 2.0
"""


@pytest.mark.parametrize(("name", "campaign"), [("faulty", FAULTY), ("equivocator", EQUIVOCATOR)])
def test_every_event_has_words(name, campaign, tmp_path, capsys):
    (tmp_path / "small.toml").write_text(campaign)
    assert main(["run", str(tmp_path / "small.toml"), "--store", str(tmp_path)]) == 0
    history = read_history(tmp_path / name / "latest" / "history.jsonl")
    words = EventWords(history)
    said = [words.say(line) for line in range(FIRST_LINE, len(history.events) + FIRST_LINE)]
    assert all(said) and len(said) == len(history.events)
    assert main(["show", str(tmp_path / name / "latest")]) == 0


def test_the_links_of_a_fault_are_grouped():
    assert between([(0, 1), (1, 0), (0, 2), (2, 0)]) == " (between node 0 and nodes 1, 2)"
    assert between([(0, 1), (0, 2)]) == " (from node 0 to nodes 1, 2)"
    assert between([(node, (node + 1) % 6) for node in range(6)]) == " (links 0→1 1→2 2→3 3→4 4→5 5→0)"
    assert between([(node, (node + 1) % 60) for node in range(60)]) == " (60 directed links)"


def test_groups_are_not_said_twice():
    what = "partition groups [0] | [1, 2]"
    assert with_links(what, [(0, 1), (1, 0), (0, 2), (2, 0)]) == what
    assert with_links(what, [(0, 1)]) == f"{what} (from node 0 to node 1)"
    assert between([]) == ""
