"""Runs of the type `job-queue`: each planted bug has its own anomaly, and the report follows the job."""

import json
from pathlib import Path

import pytest

import knhk
from harness.backends.simulator.job_frames import JobFrames
from harness.backends.simulator.tcpip.frames import ACK, DATA, RESET, SEGMENT
from harness.backends.simulator.tcpip.stack import Lan
from harness.cli.parser import main
from harness.subjects.adapter.adapter import WrongAdapter
from harness.subjects.adapter.channel import as_json
from harness.subjects.adapter.job_effects import listed_effects
from tests.further_cases import nightly

EXAMPLE = Path(__file__).parents[3] / "docs/examples/job-queue/subject.toml"
RESENDS = 'tolerates = ["resends"]'
CAMPAIGN = """
name = "jobs"
shows = "Each job is done once."
load = { duration_s = 1 }
workloads = [{ type = "job-queue", objects = 1, rate = 10, reads = 0.0 }]
"""


@pytest.fixture(autouse=True)
def in_a_new_folder_with_a_short_wait(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("harness.fit.checks.long_wait.EVENTS", 5000)


def run(bug, claims="", campaign="jobs.toml"):
    adapter = Path(__file__).with_name("job_shop.py")
    keys = f'name = "shop"\nadapter = "{adapter}"\ntypes = ["job-queue"]\nnodes = 1\nnetworked = false\n'
    Path("subject.toml").write_text(f'{keys}{claims}\noptions = {{ bug = "{bug}" }}')
    Path("jobs.toml").write_text(CAMPAIGN + 'faults = [{ fault = "pause", nodes = [0], duration_s = 0.1 }]')
    return knhk.run(campaign, subject="subject.toml", backend="sim")


def of_jobs(result):
    return next(found for found in result.verdict.results if found.checker == "job-queue")


@pytest.mark.parametrize(
    ("bug", "claims", "anomaly"),
    [
        ("drops", "", "lost-job"),
        ("delays", "", "late"),
        ("hangs", "", "stuck"),
        ("redelivers", "", "repeated-job"),
        ("refuses", "", "refused-job-done"),
        ("key-stays", RESENDS, "blocked-id"),
        *nightly(
            ("no-keys", RESENDS, "repeated-job"),
            ("key-before-job", RESENDS, "lost-job"),
            ("drops", RESENDS, "lost-job"),
        ),
    ],
)
def test_each_bug_has_its_anomaly(bug, claims, anomaly):
    assert {found.name for found in of_jobs(run(bug, claims)).anomalies} == {anomaly}


@pytest.mark.parametrize(
    ("bug", "claims"),
    [
        ("", RESENDS),
        ("redelivers", "repeats = true"),
        ("delays", "deadline_s = 80"),
        *nightly(("key-expires", RESENDS), ("no-keys", "")),
    ],
)
def test_a_queue_that_keeps_its_claims_is_valid(bug, claims):
    result = run(bug, claims)
    assert result.verdict.validity == "valid"
    was_resent = of_jobs(result).figures["jobs_resent"] > 0
    says_not_tested = any(remark.topic == "not-tested" for remark in of_jobs(result).remarks)
    assert (was_resent, says_not_tested) == (claims == RESENDS, claims != RESENDS)


def test_a_worker_that_does_one_job_a_second_bears_the_densest_load():
    assert run("slow", campaign="opening-race").verdict.validity == "valid"


def test_a_blocked_id_replays_and_shrinks_to_its_submission():
    result = run("key-stays", RESENDS)
    assert of_jobs(knhk.replay(result)) == of_jobs(result)
    smallest = knhk.shrink(result)
    assert [op.value for op in smallest.plan.operations] == ["job-0002"]
    assert [found.name for found in of_jobs(smallest).anomalies] == ["blocked-id"]


def test_the_explanation_and_the_page_follow_the_job(capsys):
    Path("jobs.toml").write_text(CAMPAIGN + 'faults = [{ fault = "kill", role = "warehouse", start_s = 0.3 }]')
    job = of_jobs(knhk.run("jobs.toml", subject=EXAMPLE, backend="sim")).anomalies[0].data["job"]
    main(["show", "store/jobs/latest"])
    shown = capsys.readouterr().out.partition(f"the way of {job}")[2].partition("the program's log")[0]
    main(["report", "store"])
    [page] = (text for file in Path("store").rglob("*.html") if f"The way of {job}" in (text := file.read_text()))
    for way in (shown, page.partition("The way of")[2].partition("</table>")[0]):
        steps = ["submit", "(shop) → node 1 (broker)", "(broker) → node 0", "kill", f"| shipping {job}", f"no {job}"]
        places = [way.index(step) for step in steps]
        assert places == sorted(places)
        assert way.count("job-0") == way.count(job)


@pytest.mark.parametrize("answer", [DATA, RESET])
def test_the_answer_on_a_connection_belongs_to_the_job_of_its_request(answer):
    frames = JobFrames(Lan.connection_of)

    def reply(kind, connection):
        return frames.of(1, 0, SEGMENT.pack(kind, 80, 40000, connection, 0, 0), is_request=False)

    request = SEGMENT.pack(DATA, 40000, 80, 7, 0, 0) + bytes(500) + b"\xa8job-0012\x94"
    assert frames.of(0, 1, request, is_request=True) == ("job-0012",)
    assert [reply(ACK, 7), reply(answer, 8), reply(answer, 7), reply(answer, 7)] == [(), (), ("job-0012",), ()]


def effects_from(result):
    return listed_effects(json.loads(as_json(result, "effects")))


def test_each_form_of_an_effect():
    job = "job-0001"
    assert effects_from([job, job.encode(), (job,), (job, None), {"id": job}]) == [job] * 5
    assert effects_from([(job, 2), [job.encode(), b"2"], {"id": 9, "job": job, "worker": "2"}]) == [[job, "2"]] * 3
    assert effects_from([job, "job-0002"]) == effects_from(["job-0002", job])


@pytest.mark.parametrize(
    "result", [None, 3, {"job-0001": "a"}, [1], [("a", "job-0001")], ["b'job-0001'"], ["job-0001 a"], [{"order": "a"}]]
)
def test_a_wrong_form_is_named(result):
    with pytest.raises(WrongAdapter, match="an effect is the id that submit got"):
        effects_from(result)
