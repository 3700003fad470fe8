"""The hooks of a service when they fail, and under faults.  These projects are handed in, so any Compose will do."""

import re

import pytest

from harness.support.errors import NotStarted
from tests.harness.simulated_containers.busybox import PATIENT_CAMPAIGN, SERVE, STORE, after, log_of, programs, script
from tests.harness.subjects.images.archives import as_tar, file, image, offer, saved, tar

on_both = pytest.mark.parametrize("backend", ["sim", pytest.param("docker", marks=pytest.mark.containers)])
on_sim = pytest.mark.parametrize("backend", ["sim"])
SHARED = [{"type": "volume", "source": "shared", "target": "/shared"}]


def hook(text, **keys):
    return {"command": ["sh", "-ec", text.replace("$", "$$")], **keys}


@on_both
@pytest.mark.parametrize("key", ["pre_start", "post_start"])
def test_a_hook_that_fails_stops_the_start(project, key):
    project.write({"store": STORE | {key: [hook("true"), hook("echo no table; exit 3")], "dns": ["127.0.0.2"]}})
    with pytest.raises(NotStarted, match=rf"store does not start: {key}\[1\] ended with exit 3: no table") as raised:
        project.run()
    assert raised.value.__notes__[-1].endswith("dns (store)")


@on_both
def test_the_steps_run_again_after_a_wipe_until_they_succeed_but_not_after_a_kill(project):
    fails_at_its_second_try = hook("echo >>/shared/tries; echo now-step; [ $(wc -l </shared/tries) != 2 ]; >/data/made")
    store = hook(f"ls /data/made; echo now-service; exec {' '.join(SERVE)}", volumes=[*STORE["volumes"], *SHARED])
    other = script("sleep 999", volumes=SHARED)  # so the wipe spares this volume
    project.write({"store": STORE | store | {"pre_start": [fails_at_its_second_try]}, "other": other}, start_s=30)
    kill = '{ fault = "kill", nodes = [0], start_s = 0.1, duration_s = 0.1 }'
    wipe = '{ fault = "kill", nodes = [0], disk = "wipe", start_s = 0.1, duration_s = 0.1 }'
    starts = re.findall(r"now-(\w+)", log_of(project.run(kill, campaign=PATIENT_CAMPAIGN)))
    assert starts == ["step", "service", "service"]
    starts = re.findall(r"now-(\w+)", log_of(project.run(wipe, campaign=PATIENT_CAMPAIGN)))
    assert starts == ["step", "service", "step", "step", "service"]


@on_sim
def test_the_steps_run_once_before_all_copies(project):
    steps = [hook("sleep 0.5; echo step >>/shared/order"), hook("exit 1", privileged=True)]
    worker = script("echo copy >>/shared/order; sleep 999", volumes=SHARED, scale=2, pre_start=steps)
    text = 'test "$(echo $(cat /shared/order))" = "step copy copy"'
    assert project.probe(text, {"worker": worker}, volumes=SHARED, depends_on=after("worker", "started")) == "valid"


@on_sim
def test_a_step_may_have_another_image(project, monkeypatch):
    tools = image(programs(), tar(file("data/of-the-tools", b""), file("schema", b"tables")))
    offer(project.directory, monkeypatch, as_tar(saved({"box:latest": image(programs()), "tools:latest": tools})))
    steps = [hook("cp /schema /data", image="tools")]
    text = 'test "$(echo /data/*)" = "/data/schema /data/seed"'
    assert project.probe(text, volumes=[{"type": "volume", "target": "/data"}], pre_start=steps) == "valid"


@on_sim
def test_each_service_of_a_chain_runs_before_the_next(project):
    names, services, depends_on = "abcde", {}, {}
    for name in names:
        services[name] = script(f"echo -n {name} >>/shared/order; sleep 999", volumes=SHARED, depends_on=depends_on)
        depends_on = after(name, "started")
    assert project.probe(f"grep {names} /shared/order", services, volumes=SHARED, depends_on=depends_on) == "valid"


@on_sim
def test_a_step_that_never_ends_is_named(project):
    project.write({"store": STORE | {"pre_start": [hook("sleep 999")]}})
    with pytest.raises(NotStarted, match=r"pre_start\[0\] has not ended after 120 s"):
        project.run()


@on_sim
def test_a_stop_goes_on_if_its_hook_never_ends(project):
    project.write({"store": STORE | {"pre_stop": [hook("sleep 999")], "stop_grace_period": "1h0m0s"}})
    run = project.run('{ fault = "restart", nodes = [0], start_s = 0.2, duration_s = 0.2 }')
    assert run.verdict.validity == "valid"
    assert "pre_stop[0] did not come to its end" in log_of(run)
