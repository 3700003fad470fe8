"""A `Mesh` without a secret has that of its user."""

import asyncio
import stat
from concurrent.futures import ThreadPoolExecutor

import pytest

from knhk_mesh import ConfigError, Mesh, NoQuorum, OutcomeUnknown, node_id
from knhk_mesh.process import arguments, keys
from tests.embedded import SECRET, addresses, real_nodes, run, running, shows, until

SECRET_FILE = ".local/state/knhk/mesh.secret"


@pytest.fixture
def log_in(tmp_path, monkeypatch):
    """A function that makes a home folder, and makes it that of this process."""
    monkeypatch.delenv("XDG_STATE_HOME")

    def as_user(name):
        home = tmp_path / name
        home.mkdir(exist_ok=True)
        monkeypatch.setenv("HOME", str(home))
        return home

    return as_user


@real_nodes
def test_only_nodes_of_the_same_user_join(tmp_path, log_in, caplog):
    async def program():
        listens = addresses(3)
        meshes = []
        for number, user in enumerate(["ada", "ada", "bob"]):
            log_in(user)
            meshes.append(Mesh(listen=listens[number], seeds=listens[:1], data=tmp_path / str(number)))
        async with running(meshes) as (first, second, stranger):
            await first.write("s", "gset", "add", "private")
            await shows(second, ["private"])
            await until(lambda: stranger.peers() or "has refused" in caplog.text)
            assert stranger.peers() == [] and await stranger.read("s", "gset") == []
            assert "another secret; this node has no `secret`" in caplog.text

    run(program())


def test_those_who_race_for_the_first_use_get_one_private_secret(log_in):
    file = log_in("ada") / SECRET_FILE
    with ThreadPoolExecutor(8) as threads:
        secrets = {future.result() for future in [threads.submit(keys.user_secret) for _ in range(8)]}
    assert secrets == {file.read_text().strip()}
    assert list(file.parent.iterdir()) == [file]
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


@pytest.mark.parametrize("problem", ["no home folder", "cannot be written", "may be read by others", "hexadecimal"])
def test_a_home_that_cannot_keep_the_secret_gives_one_line(tmp_path, log_in, problem):
    home = log_in("ada")
    if problem == "no home folder":
        home.rmdir()
    elif problem == "cannot be written":
        (home / ".local").touch()
    elif problem == "may be read by others":
        keys.user_secret()
        (home / SECRET_FILE).chmod(0o644)
    else:
        keys.user_secret()
        (home / SECRET_FILE).write_text("damaged")
    with pytest.raises(ConfigError, match=f"^secret: .*pass `secret`.*{problem}[^\n]*$"):
        Mesh(listen="127.0.0.1:7001", data=tmp_path / "data")
    Mesh(listen="127.0.0.1:7001", data=tmp_path / "data", secret=SECRET)


async def stable_add(mesh, element):
    while True:
        try:
            return await mesh.write("s", "gset", "add", element, stable=True)
        except (NoQuorum, OutcomeUnknown):
            await asyncio.sleep(0.05)


@real_nodes
def test_folders_that_had_the_empty_secret_go_on(tmp_path, monkeypatch):
    """That was the secret of a node without one until 0.8.0.  Node 2 has written, and never returns."""
    listens = addresses(4)
    voters = [node_id(tmp_path / str(number)) for number in range(2)]

    def node(number):
        own_voters = voters if number < 2 else ()
        return Mesh(listen=listens[number], seeds=listens[:1], data=tmp_path / str(number), voters=own_voters)

    async def program():
        with monkeypatch.context() as former:
            former.setattr(arguments, "user_secret", lambda: "")
            meshes = [node(number) for number in range(3)]
        async with running(meshes) as (first, second, gone):
            await gone.write("s", "gset", "add", 1)
            await stable_add(first, 2)
            await asyncio.gather(shows(first, [1, 2]), shows(second, [1, 2]))
        async with running([node(0), node(1), node(3)]) as (first, second, new):
            assert await first.read("s", "gset") == [1, 2]
            await stable_add(second, 3)
            await new.write("s", "gset", "add", 4)
            await asyncio.gather(*(shows(mesh, [1, 2, 3, 4]) for mesh in (first, second, new)))
            assert await second.read("s", "gset", quorum=True) == [1, 2, 3, 4]

    run(program())
