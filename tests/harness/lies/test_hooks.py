"""When methods count as hooks, what a sweep then does, and what `check-subject` says about wrong ones."""

import pytest

from harness.cli.parser import main
from harness.fit.runnable.improvements import find_improvements
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import bundled
from harness.search.scheduling.scheduler import next_campaign
from harness.subjects.claims import claims_of
from harness.support.errors import EXIT_BAD_INPUT, EXIT_VALID
from tests.further_cases import nightly
from tests.harness.lies.subjects import MAELSTROM, plan_of, qbft, run
from tests.harness.search.test_turns import end_a_run, progress_of

WITH_LIES = ["opening-liar", "swarm-coups", "swarm-liars"]


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    return tmp_path_factory.mktemp("qbft")


def obstacles(where, campaign="opening-liar"):
    return plan_obstacles(plan_of(campaign, where), where.backend, where.subject)


def test_hooks_count_only_beside_sign_and_the_word_byzantine(home):
    assert obstacles(qbft(home)) == [] and "lies" in [claim.name for claim in claims_of(qbft(home).subject)]
    assert 'qbft does not have tolerates = ["byzantine"] in its file' in obstacles(qbft(home, tolerates=[]))
    without = qbft(home, "wrong_hooks:WithoutSign")
    assert all(obstacles(without, name) == ["qbft has no method sign"] for name in WITH_LIES)
    assert "lies" not in [claim.name for claim in claims_of(without.subject)]
    assert run(plan_of("opening-twins", without), without).verdict.validity == "valid"


def test_a_subject_without_hooks_is_told_what_they_would_add(home):
    skipped = [bundled()[name] for name in (*WITH_LIES, "strangers")]
    best, *_ = find_improvements(skipped, qbft(home, "wrong_hooks:WithoutSign"))
    assert best.campaigns == WITH_LIES and "give the class the methods sign and digest" in best.advice
    assert not any("sign" in found.advice for found in find_improvements(skipped, qbft(home, tolerates=[])))


def test_the_swarms_give_most_of_their_time_to_byzantine_nodes(home):
    byzantine = ["swarm-coups", "swarm-liars", "swarm-twins"]
    swarms = progress_of([*byzantine, "swarm-ambush", "swarm-consensus", "swarm-crashes", "swarm-lag"], qbft(home))
    for _ in range(200):
        end_a_run(next_campaign(swarms), 1.0)
    seconds = {progress.campaign.name: progress.spent_s for progress in swarms}
    assert sum(seconds[name] for name in byzantine) == 130 and min(seconds.values()) > 0


@pytest.mark.parametrize(
    ("variant", "form", "code", "said"),
    [
        ("Node", "class", EXIT_VALID, "ok      hooks"),
        pytest.param("Node", "maelstrom", EXIT_VALID, "ok      hooks", marks=[*MAELSTROM.marks, pytest.mark.nightly]),
        ("wrong_hooks:SignsNothing", "class", EXIT_BAD_INPUT, "sign does not renew the signature"),
        ("wrong_hooks:WithoutSign", "class", EXIT_VALID, "give the class the methods sign and digest"),
        ("wrong_hooks:OtherHash", "class", EXIT_BAD_INPUT, 'digest gives a hash for "block", but no message has'),
        *nightly(
            ("wrong_hooks:BinaryWithHooks", "class", EXIT_VALID, "ok      hooks"),
            ("wrong_hooks:OtherKey", "class", EXIT_BAD_INPUT, "peers do not accept them"),
            ("wrong_hooks:Raises", "class", EXIT_BAD_INPUT, "raised KeyError"),
            ("wrong_hooks:Binary", "class", EXIT_BAD_INPUT, "give the subject the hooks decode and encode"),
        ),
    ],
)
def test_check_subject_proves_that_peers_accept_what_the_hooks_have_signed(
    home, tmp_path, monkeypatch, capsys, variant, form, code, said
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.diagnose.check_subject.adapter.LOAD_S", 1.3)
    assert main(["check-subject", "--subject", str(qbft(home, variant, form).subject.file)]) == code
    assert said in capsys.readouterr().out
