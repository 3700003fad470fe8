"""An image is the same from each form of archive and from the engine, and a wrong source gets one line."""

import gzip
import json
import random
import secrets
from contextlib import closing

import pytest

from harness.backends.docker.engine import connect, problem_here
from harness.subjects.images import engine
from harness.subjects.images.archives import VARIABLE
from harness.subjects.images.cache import configuration_id, is_in_archive, unpacked
from harness.subjects.images.configuration import this_platform
from harness.support.errors import BadInput, HostError
from tests.harness.subjects.images.archives import (
    COMPRESSIONS,
    TIME,
    as_tar,
    description,
    digest,
    file,
    image,
    layout,
    link,
    offer,
    saved,
    tar,
    write_folder,
)

LAYERS = (tar(file("a", b"lower"), file("b")), tar(file("a", b"upper"), file(".wh.b")))
APP = image(*LAYERS, config={"Cmd": ["serve"]}, created="2026-01-01T01:00:00.123456789+01:00")
TREE = {".": ("drwxr-xr-x", 0, None, None), "a": ("-rw-r--r--", TIME, 1, b"upper")}
FOREIGN = image(tar(file("foreign")), architecture="s390x")
FORMS = {
    "saved": saved({"other:1": image(), "app:latest": APP}),
    "both": saved({"app:latest": APP}) | layout("app:latest", APP, compress=bytes),
    **{name: layout("app:latest", FOREIGN, APP, compress=compress) for name, compress in COMPRESSIONS.items()},
}


@pytest.mark.parametrize("packing", [*COMPRESSIONS, "folder"])
@pytest.mark.parametrize("form", FORMS)
def test_each_form_gives_the_same_image(tmp_path, monkeypatch, form, packing):
    if packing == "folder":
        monkeypatch.setenv(VARIABLE, str(write_folder(tmp_path / "images", FORMS[form])))
    else:
        offer(tmp_path, monkeypatch, COMPRESSIONS[packing](as_tar(FORMS[form])))
    found = unpacked("app")
    assert (found.id, found.config, found.created_ns) == (APP.id, {"Cmd": ["serve"]}, 1767225600_123456789)
    assert description(found.root) == TREE


@pytest.mark.parametrize("keys", [{}, {"created": "0001-01-01T00:00:00Z", "config": None}])
def test_an_image_may_lack_a_time_and_layers(tmp_path, monkeypatch, keys):
    offer(tmp_path, monkeypatch, as_tar(saved({"app:latest": image(**keys)})))
    assert (unpacked("app").created_ns, unpacked("app").config) == (0, {})


def test_equal_layers_may_be_links_in_the_archive(tmp_path, monkeypatch):
    files = saved({"app:latest": image(LAYERS[1], *LAYERS)})
    first, _, last = (name for name in files if name.endswith("layer.tar"))
    entries = [link(name, f"../{first}") if name == last else file(f"./{name}", files[name]) for name in files]
    offer(tmp_path, monkeypatch, gzip.compress(tar(*entries)))
    assert description(unpacked("app").root) == TREE


@pytest.mark.parametrize(
    ("stored", "asked", "matches"),
    [
        ("docker.io/library/redis:latest", "redis", True),
        ("redis:7", "index.docker.io/library/redis:7", True),
        ("docker.io/team/app:1", "team/app:1", True),
        ("localhost/app:latest", "app", True),
        ("registry.test:5000/app:latest", "registry.test:5000/app", True),
        ("1.0", "images-0:1.0", True),
        ("1.0", "app:1.0", False),
        ("redis:7", "redis", False),
        ("registry.test/library/redis:7", "redis:7", False),
        (f"redis@{digest(b'')}", "redis", False),
        ("redis:7", f"redis:7@{digest(b'')}", False),
        (f"pinned:{digest(b'')[7:]}", f"redis:7@{digest(b'')}", True),
        (f"pinned:{digest(b'')[7:]}", f"redis:7@{digest(b'newer')}", False),
        ("redis:7", APP.id, True),
    ],
)
def test_names_mean_what_they_mean_to_docker(tmp_path, monkeypatch, stored, asked, matches):
    offer(tmp_path, monkeypatch, as_tar(layout(stored, APP, key="org.opencontainers.image.ref.name")))
    assert is_in_archive(asked) == matches


def test_a_digest_finds_an_index_whatever_its_tag(tmp_path, monkeypatch):
    offer(tmp_path, monkeypatch, as_tar(FORMS["gzip"]))
    (index,) = json.loads(FORMS["gzip"]["index.json"])["manifests"]
    assert unpacked(f"app:9@{index['digest']}").id == APP.id


def test_the_first_archive_with_a_fitting_image_wins(tmp_path, monkeypatch):
    archives = {"a.tar": {"app:latest": FOREIGN}, "c.tar": {"app:latest": image(), "db:latest": image()}}
    write_folder(tmp_path / "many", {name: as_tar(saved(images)) for name, images in archives.items()})
    write_folder(tmp_path / "many", {"README.md": b"no archive"})
    write_folder(tmp_path / "many/b", FORMS["zstd"])
    write_folder(tmp_path / "last", saved({"db:latest": APP, "queue:latest": APP}))
    monkeypatch.setenv(VARIABLE, f"{tmp_path}/many::{tmp_path}/last")
    assert [unpacked(name).id for name in ("app", "db", "queue")] == [APP.id, image().id, APP.id]


def with_changed(files, ending, content):
    name = next(name for name in files if name.endswith(ending))
    return as_tar(files | {name: content})


SAVED = saved({"app:latest": APP})
OUTSIDE = json.dumps([{"Config": "../secret.json", "RepoTags": ["app:latest"]}]).encode()
WRONG = {
    "is for linux/s390x": as_tar(saved({"app:latest": FOREIGN})),
    "linux/s390x, but this machine": as_tar(layout("app:latest", FOREIGN)),
    "no tar file": b"",
    "not a whole one": as_tar(SAVED)[:5000],
    "ends too early": gzip.compress(as_tar(SAVED))[:200],
    "data is damaged": COMPRESSIONS["zstd"](as_tar(SAVED))[:4] + b"\xff" * 100,
    "neither manifest.json": LAYERS[0],
    "manifest.json cannot be read": with_changed(SAVED, "manifest.json", b'[{"Config": 1}]'),
    "layer 1 does not have the digest": with_changed(SAVED, "layer.tar", LAYERS[1]),
    "the digest in its name": with_changed(SAVED, ".json", image().configuration),
    "layer.tar is missing": as_tar({name: SAVED[name] for name in list(SAVED)[1:]}),
    "no digest of SHA-256": as_tar(
        {"index.json": b'{"manifests": [{"digest": "x:../..", "annotations": {"io.containerd.image.name": "app"}}]}'}
    ),
    "is no time": as_tar(saved({"app:latest": image(created="yesterday")})),
}


@pytest.mark.parametrize("problem", WRONG)
def test_a_wrong_archive_gets_one_line_with_its_name(tmp_path, monkeypatch, problem):
    path = offer(tmp_path, monkeypatch, WRONG[problem])
    with pytest.raises(BadInput, match=problem) as raised:
        unpacked("app")
    assert raised.value.source == str(path) and "\n" not in str(raised.value)


def test_a_manifest_cannot_name_a_file_beside_its_folder(tmp_path, monkeypatch):
    (tmp_path / "secret.json").write_bytes(image().configuration)
    monkeypatch.setenv(VARIABLE, str(write_folder(tmp_path / "images", {"manifest.json": OUTSIDE})))
    with pytest.raises(BadInput, match="is missing"):
        unpacked("app")


@pytest.mark.parametrize("seed", range(40))
def test_a_damaged_archive_is_refused_or_gives_the_right_tree(tmp_path, monkeypatch, seed):
    draw = random.Random(seed)
    content = bytearray(draw.choice(list(COMPRESSIONS.values()))(as_tar(draw.choice(list(FORMS.values())))))
    place = draw.choice([at for at, byte in enumerate(content) if byte])
    if seed % 2:
        del content[place:]
    else:
        content[place] ^= 1 << draw.randrange(8)
    offer(tmp_path, monkeypatch, content)
    try:
        assert description(unpacked("app").root) == TREE
    except (BadInput, HostError) as error:
        assert "\n" not in str(error)


def test_a_missing_archive_and_a_missing_engine_are_named(tmp_path, monkeypatch):
    with pytest.raises(HostError, match=f"image app: no Docker engine answers.*{VARIABLE}"):
        unpacked("app")
    monkeypatch.setenv(VARIABLE, str(tmp_path / "typo.tar"))
    with pytest.raises(BadInput, match=r"typo\.tar: there is no such file"):
        unpacked("app")


def test_an_engine_that_knows_an_image_by_its_index_saves_it_once(monkeypatch):
    index, saves = digest(b"index"), []
    monkeypatch.setattr(engine, "inspect", lambda name: engine.EngineImage(name, index, this_platform(), 0))
    monkeypatch.setattr(engine, "_saved_chunks", lambda image: saves.append(image.name) or [as_tar(FORMS["gzip"])])
    assert unpacked("app") == unpacked("alias") and saves == ["app"]
    assert unpacked("app").id == configuration_id(index) == APP.id


@pytest.mark.containers(problem=problem_here(()))
def test_the_engine_gives_the_same_image():
    name = f"knhk-test-{secrets.token_hex(4)}:latest"
    built = image(*LAYERS, config={"Env": [f"NAME={name}"]})
    with pytest.raises(HostError, match="pulls no image"):
        unpacked(name)
    with closing(connect()) as client:
        client.images.load(as_tar(saved({name: built})))
        try:
            found = unpacked(name)
        finally:
            client.images.remove(name)
    assert (found.id, description(found.root)) == (built.id, TREE)
