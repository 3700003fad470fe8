"""Runs that begin with the files of an earlier start."""

import shutil

import pytest

from harness.backends.simulated_containers import warm_start
from harness.fit.cluster import images
from tests.harness.simulated_containers.busybox import CLIENT, log_of, needs_busybox, script
from tests.harness.subjects.images.archives import file

pytestmark = needs_busybox
WARM = "starts with the files of an earlier start"
VOLUMES = [{"type": "volume", "source": "own", "target": "/own"}]
DATABASE = """
    set +x
    if [ ! -e /own/made ]; then
        sleep 1; mktemp >/own/made; truncate -s 64M /own/log; rm /etc/group; rm -r /data; mkdir /data; echo prepared
    fi
    cat /own/made; ls -lis --full-time /own /data /etc; exec sleep 999
"""


@pytest.fixture(autouse=True)
def _warm(project, monkeypatch):
    monkeypatch.setattr(images, "COLD_SHARE", 0)
    monkeypatch.setattr(warm_start, "_found", {})


def kept(own_cache):
    return sorted((own_cache / "starts").glob("*.files"))


def test_a_warm_run_finds_the_files_and_is_the_same_without_the_cache(project, own_cache):
    project.write({"db": script(DATABASE, volumes=VOLUMES)})
    first = project.run()
    log = log_of(first)
    assert first.verdict.validity == "valid" and WARM in log
    assert "prepared" not in log and "67108864" in log
    assert "group" not in log and "seed" not in log  # what the first start has removed from the image stays away
    assert kept(own_cache)[0].stat().st_size < 1 << 20
    cached = project.run()
    shutil.rmtree(own_cache / "starts")
    made_anew = project.run()
    assert {(run.trace_hash, log_of(run)) for run in (cached, made_anew)} == {(first.trace_hash, log)}


def test_the_files_are_renewed_when_an_image_or_a_bound_file_changes(project, own_cache):
    settings = project.directory / "settings"
    bind = {"type": "bind", "source": str(settings), "target": "/settings", "read_only": True}
    text = "[ -e /own/copy ] || cat /settings /version >/own/copy; set +x; echo has $(cat /own/copy); sleep 999"
    project.write({"db": script(text, volumes=[*VOLUMES, bind])})
    for setting, version in (("one", "1"), ("other", "1"), ("other", "2")):
        if not settings.exists() or settings.read_text() != setting:
            settings.write_text(setting)
        project.offer_image(file("version", version.encode()))
        warm_start._found.clear()  # as in a new command
        assert f"has {setting}{version}" in log_of(project.run())
    assert len(kept(own_cache)) == 3


def test_a_project_that_cannot_start_twice_always_starts_cold(project, capsys):
    project.write({"probe": script("mkdir /own/table", volumes=VOLUMES)})
    run = project.run()
    assert run.verdict.validity == "valid" and WARM not in log_of(run)
    assert "each run starts without such files, because with those files, probe ended" in capsys.readouterr().err


def test_a_run_whose_client_needs_a_first_start_begins_again(project):
    serve = "if [ -e /own/made ]; then sleep 999; fi; touch /own/made; exec nc -ll -p 7000 -e /bin/set-server"
    project.write({"store": script(serve, volumes=VOLUMES)})
    (project.directory / "client.py").write_text(CLIENT)
    run = project.run()
    assert run.verdict.validity == "valid" and WARM not in log_of(run)


def test_some_seeds_start_cold(project, monkeypatch):
    monkeypatch.setattr(images, "COLD_SHARE", 0.5)
    project.write({})
    runs = [project.run(seed=seed) for seed in range(4)]
    assert {(run.plan.scheduling.starts_warm, WARM in log_of(run)) for run in runs} == {(True, True), (False, False)}
