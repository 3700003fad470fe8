"""What a program finds in a simulated container.  Each script exits with 0 only if it is as under Docker."""

import pytest

import knhk
from tests.further_cases import nightly
from tests.harness.simulated_containers.busybox import after, check, needs_busybox, script
from tests.harness.subjects.images.archives import file

pytestmark = needs_busybox
SLEEPER = "while :; do sleep 0.1; done"


def test_a_probe_that_fails_is_reported_with_its_output(project):
    with pytest.raises(knhk.BadInput, match=r"probe ended while starting \(exit 3\): no luck"):
        project.probe("set +x; echo no luck; exit 3")


def test_a_missing_program_is_named(project):
    project.write({"probe": {"image": "box", "command": ["postgres"]}})
    with pytest.raises(knhk.BadInput, match=r"exit 127\): cannot run postgres: the container has no such"):
        project.run()


def test_process_one_sees_only_its_container_and_ignores_fatal_signals(project):
    text = """
        [ $$ = 1 ]; kill -TERM 1; kill -KILL 1
        sleep 50 & kill $!; wait $! || [ $? = 143 ]
        [ "$(ps -o comm | grep -cx nc)" = 0 ]
    """
    assert project.probe(text, depends_on=after("store", "started")) == "valid"


def test_the_user_of_a_service_is_pretended_with_its_groups(project):
    text = """
        [ "$(id -u):$(id -G):$HOME" = "1000:1000 7 2000:/home/app" ]
        touch /tmp/own; chown 5 /tmp/own; [ -O /tmp/own ]
        if chown 5 /tmp/missing; then exit 1; fi
        start-stop-daemon -S -n own -c app:app -a /bin/true
        if start-stop-daemon -S -n own -c app:root -a /bin/true; then exit 1; fi
    """
    assert project.probe(text, user="app", group_add=["7"]) == "valid"


def test_a_container_has_its_names_and_an_interface_with_its_address(project):
    text = """
        [ "$(hostname):$(cat /etc/hostname):$HOSTNAME" = mine:mine:mine ]
        ifconfig eth0 | grep -F "addr:$(hostname -i)"; ip route | grep 'default dev eth0'
        sleep 0.2; [ "$(nslookup -type=a copy | grep -c '^Address: 10')" = 2 ]
    """
    copies = {"copy": script(SLEEPER, deploy={"replicas": 2})}
    assert project.probe(text, copies, hostname="mine") == "valid"


def test_a_volume_gets_the_files_of_the_image_and_no_bind_is_written(project):
    shared = project.directory / "shared"
    shared.mkdir()
    (shared / "note").write_text("the user's\n")
    (project.directory / "settings").mkdir()
    volumes = [
        {"type": "volume", "source": "own", "target": "/var/state"},
        {"type": "bind", "source": str(shared), "target": "/copied"},
        {"type": "bind", "source": str(project.directory / "settings"), "target": "/bound", "read_only": True},
    ]
    text = """
        grep from-the-image /data/seed; touch /data/new /run/new /dev/shm/new
        grep user /copied/note; echo changed >/copied/note
        for name in /new /bound/new /proc/sys/kernel/hostname; do if echo 0 >$name; then exit 1; fi; done
    """
    assert project.probe(text, volumes=volumes, read_only=True, tmpfs=["/run"]) == "valid"
    assert (shared / "note").read_text() == "the user's\n"
    assert not list((project.directory / "settings").iterdir())


@pytest.mark.parametrize(
    "text",
    [
        "cat /tmp/pipe >/tmp/seen & sleep 0.1; echo line >/tmp/pipe; wait",
        *nightly("echo line >/tmp/pipe & sleep 0.1; cat /tmp/pipe >/tmp/seen; wait"),
        "timeout 1 cat /tmp/pipe || echo line >/tmp/seen",
    ],
    ids=["reader-first", "writer-first", "no-writer"],
)
def test_a_named_pipe_waits_for_its_other_end(project, text):
    assert project.probe(f"mkfifo /tmp/pipe; {text}; grep line /tmp/seen") == "valid"


def test_a_program_and_its_children_find_their_files_in_a_root_of_their_own(project):
    inside = """
        [ ! -e /jail ]; [ "$(stat -c %s /etc/passwd)" = 7 ]; [ "$(stat -L -c %s ../../link)" = 7 ]
        mkfifo /pipe; cat /pipe >/seen & sleep 0.1; echo line >/pipe; wait
    """
    text = f"""
        mkdir -p /jail/etc /jail/dev; touch /jail/dev/null; cp -a /bin /lib* /jail || [ -x /jail/bin/sh ]
        echo inside >/jail/etc/passwd; ln -s /etc/passwd /jail/link
        if chroot /missing true || chroot /etc/passwd true; then exit 1; fi
        chroot /jail sh -exc '{inside}'
        grep line /jail/seen; grep root /etc/passwd
    """
    assert project.probe(text) == "valid"
    assert project.probe("if chroot / true; then exit 1; fi", user="app") == "valid"


def test_a_named_pipe_in_a_shared_volume_wakes_another_container(project):
    volumes = [{"type": "volume", "source": "pipes", "target": "/pipes"}]
    echo = script(f"mkfifo /pipes/in /pipes/out; cat /pipes/in >/pipes/out; {SLEEPER}", volumes=volumes)
    text = "sleep 0.2; echo line >/pipes/in & grep line /pipes/out"
    assert project.probe(text, {"echo": echo}, volumes=volumes) == "valid"


def test_a_health_check_sees_the_listener_and_may_signal_the_service(project):
    web = script(
        f"trap 'touch /tmp/signalled' USR1; sleep 0.5; nc -ll -p 8080 -e true & {SLEEPER}",
        healthcheck=check("netstat -ltn | grep :8080 && kill -USR1 1 && sleep 0.3 && test -e /tmp/signalled"),
    )
    assert project.probe("nc web 8080 </dev/null", {"web": web}, depends_on=after("web", "healthy")) == "valid"


def test_a_health_check_on_another_port_never_passes(project):
    web = script("nc -ll -p 8080 -e true", healthcheck=check("netstat -ltn | grep :8081"))
    with pytest.raises(knhk.BadInput, match=r"web is not ready after 4 s .* health check ended with exit 1"):
        project.probe("true", {"web": web}, depends_on=after("web", "healthy"))


def test_the_clock_begins_after_the_image_was_built(project):
    project.offer_image(file("built"), created="2031-05-06T07:08:09Z")
    assert project.probe('[ "$(date +%F)" = 2031-05-07 ]') == "valid"
