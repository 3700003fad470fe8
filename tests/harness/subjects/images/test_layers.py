"""Layers give the tree that a container would have, and none can reach beyond it."""

import os
import tarfile

import pytest

from harness.subjects.images import streams
from harness.support.errors import BadInput
from tests.harness.subjects.images.archives import TIME, description, entry, file, folder, hard_link, link, tar


def names(root):
    return sorted(description(root).keys() - {"."})


def test_modes_and_times_come_from_the_layers_and_not_from_the_user(root_of):
    lower = tar(
        folder("./"),
        folder("closed", mode=0o050, mtime=5),
        folder("tmp", mode=0o3777),
        file("closed/shadow", b"x", mode=0o000, mtime=7.9),
        file("implied/su", mode=0o6055, mtime=-3),
        hard_link("su", "./implied/su"),
        link("sh", "/bin/dash"),
        hard_link("sh2", "sh"),
        entry("null", tarfile.CHRTYPE),
        hard_link("null2", "null"),
        entry("pipe", tarfile.FIFOTYPE, mode=0o644),
    )
    umask = os.umask(0o077)
    try:
        root = root_of(lower, b"", tar(file("closed/später")))
    finally:
        os.umask(umask)
    assert description(root) == {
        ".": ("drwxr-xr-x", 0, None, None),
        "closed": ("drwxr-x---", 5, None, None),
        "closed/shadow": ("-r--------", 7, 1, b"x"),
        "closed/später": ("-rw-r--r--", TIME, 1, b""),
        "implied": ("drwxr-xr-x", 0, None, None),
        "implied/su": ("-r-xr-xr-x", 0, 2, b""),
        "su": ("-r-xr-xr-x", 0, 2, b""),
        "sh": ("lrwxrwxrwx", TIME, 2, b"/bin/dash"),
        "sh2": ("lrwxrwxrwx", TIME, 2, b"/bin/dash"),
        "tmp": ("drwxrwxrwt", TIME, None, None),
        "pipe": ("prw-r--r--", TIME, 1, None),
    }
    assert (root / "su").stat().st_uid == os.geteuid()


@pytest.mark.parametrize(
    ("upper", "left"),
    [
        ([file(".wh.a")], ["c"]),
        ([file("a/.wh.old"), file("absent/.wh.x"), file("a/.wh..."), file("a/.wh.")], ["a", "a/b", "a/b/old", "c"]),
        ([file("a/.wh..wh..opq"), file("a/b/new")], ["a", "a/b", "a/b/new", "c"]),
        ([file("a/b/new"), file("a/.wh..wh..opq")], ["a", "a/b", "a/b/new", "c"]),
        ([file("a"), file(".wh.a")], ["a", "c"]),
        ([file("a"), folder("c"), file("c/d")], ["a", "c", "c/d"]),
        ([file(".wh..wh..opq"), file(".wh..wh.plnk/1")], []),
    ],
)
def test_a_whiteout_removes_only_what_lower_layers_have(root_of, upper, left):
    assert names(root_of(tar(file("a/old"), file("a/b/old"), file("c")), tar(*upper))) == left


def test_a_replaced_file_leaves_its_hard_links_as_they_were(root_of):
    root = root_of(tar(file("a", b"old"), hard_link("b", "a")), tar(file("a", b"new"), hard_link("c", "b")))
    assert [(root / name).read_bytes() for name in "abc"] == [b"new", b"old", b"old"]


def test_a_link_on_the_way_is_followed_but_a_folder_replaces_it(root_of):
    lower = tar(file("usr/lib/a"), link("lib", "usr/lib"), link("opt", "/usr/lib"))
    root = root_of(lower, tar(file("lib/b"), folder("opt"), file("opt/.wh..wh..opq")))
    assert names(root / "usr/lib") == ["a", "b"] and not (root / "opt").is_symlink()


ESCAPES = {
    "absolute name": (True, lambda out: [file(f"{out}/kept", b"new")]),
    "absolute link": (True, lambda out: [link("a", out), file("a/kept", b"new"), file("a/new")]),
    "relative link": (True, lambda out: [link("a", "../" * 30 + str(out)), file("a/kept", b"new")]),
    "file over a link": (True, lambda out: [link("a", out / "kept"), file("a", b"new", mode=0o777)]),
    "folder over a link": (True, lambda out: [link("a", out), folder("a", mode=0o777)]),
    "whiteout": (True, lambda out: [link("a", out), file("a/.wh.kept"), file("a/.wh..wh..opq")]),
    "hard link to a link": (True, lambda out: [link("a", out / "kept"), hard_link("b", "a"), file("b", b"new")]),
    "dots": (False, lambda out: [file("../" * 30 + f"{out}/kept", b"new")]),
    "absolute hard link": (False, lambda out: [hard_link("a", out / "kept")]),
    "hard link with dots": (False, lambda out: [hard_link("a", "../" * 30 + f"{out}/kept")]),
    "hard link behind a link": (False, lambda out: [link("a", out), hard_link("b", "a/kept")]),
}


@pytest.mark.parametrize("in_one_layer", [True, False])
@pytest.mark.parametrize("escape", ESCAPES)
def test_nothing_leads_out_of_the_image(root_of, tmp_path, escape, in_one_layer):
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "kept").write_text("old")
    before = description(outside)
    is_unpacked, entries_for = ESCAPES[escape]
    layers = [tar(*entries_for(outside))] if in_one_layer else [tar(one) for one in entries_for(outside)]
    if is_unpacked:
        root_of(*layers)
    else:
        with pytest.raises(BadInput, match=r"image app: layer \d: '"):
            root_of(*layers)
    assert description(outside) == before


def header_with_size(type, size):
    return entry("a", type, size=size)[0].tobuf(tarfile.GNU_FORMAT) + bytes(2048)


@pytest.mark.parametrize(
    ("layer", "problem"),
    [
        (tar(link("a", "b"), link("b", "a"), file("a/c")), "loop of links"),
        (tar(file("a"), file("a/b")), "below a file"),
        (tar(folder("a"), hard_link("b", "a")), "no file of the image"),
        (tar(link(".", "a")), "replace the root"),
        (tar(link("a", "")), "without a target"),
        (tar(file("a/" * 200 + "b")), "folders deep"),
        (tar(file("a" * 256)), "more than 255 bytes"),
        (tar(link("a", "b" * 5000)), "too long"),
        (tar(entry("a", b"Z")), "unknown type"),
        (tar(file("a", bytes(5000)))[:2000], "not a whole one"),
        (b"no tar file" * 100, "no tar file"),
        (header_with_size(tarfile.XHDTYPE, 1 << 32), "a header has a size"),
        (header_with_size(tarfile.GNUTYPE_LONGNAME, 1 << 32), "a header has a size of 4294967296"),
        (header_with_size(tarfile.REGTYPE, 1 << 50), "GiB"),
        (tar(file("b"))[:512] + header_with_size(tarfile.REGTYPE, -512), "layer 1"),
        (tar(file("b"))[:512] + b"no header" * 100, "invalid header"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_wrong_layer_gets_one_line_and_leaves_nothing(root_of, own_cache, layer, problem):
    with pytest.raises(BadInput, match=problem) as raised:
        root_of(layer)
    assert "\n" not in str(raised.value)
    assert [path.name for path in own_cache.glob("images/*/*")] == ["work.lock"]


@pytest.mark.parametrize("layer", [tar(*[file("a")] * 11), tar(file("a/" * 11 + "b"))], ids=["entries", "implied"])
def test_the_entries_have_a_limit(root_of, monkeypatch, layer):
    monkeypatch.setattr(streams, "ENTRIES_MAX", 10)
    with pytest.raises(BadInput, match="10 entries"):
        root_of(layer)
