"""Builds layers, and archives of images in each form that the harness reads."""

import gzip
import hashlib
import io
import json
import os
import stat
import sys
import tarfile
from typing import NamedTuple

from harness.subjects.images.configuration import this_platform

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

TIME = 1_700_000_000
HERE = this_platform().architecture
COMPRESSIONS = {"plain": bytes, "gzip": gzip.compress, "zstd": zstd.compress}


def entry(name, type, content=b"", **fields):
    header = tarfile.TarInfo(name)
    for field, value in {"type": type, "size": len(content), "mtime": TIME, "uid": 999, **fields}.items():
        setattr(header, field, value)
    return header, content


def file(name, content=b"", **fields):
    return entry(name, tarfile.REGTYPE, content, **fields)


def folder(name, mode=0o755, **fields):
    return entry(name, tarfile.DIRTYPE, mode=mode, **fields)


def link(name, target):
    return entry(name, tarfile.SYMTYPE, linkname=str(target))


def hard_link(name, target):
    return entry(name, tarfile.LNKTYPE, linkname=str(target))


def tar(*entries):
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w", encoding="utf-8") as archive:
        for header, content in entries:
            archive.addfile(header, io.BytesIO(content))
    return output.getvalue()


def digest(content):
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


class Built(NamedTuple):
    configuration: bytes
    layers: tuple[bytes, ...]
    architecture: str

    @property
    def id(self):
        return digest(self.configuration)


def image(*layers, architecture=HERE, **keys):
    rootfs = {"type": "layers", "diff_ids": [digest(layer) for layer in layers]}
    configuration = {"os": "linux", "architecture": architecture, "rootfs": rootfs, **keys}
    return Built(json.dumps(configuration).encode(), layers, architecture)


def saved(images):
    """Return the files that `docker save` wrote before version 25.  `images` has each image by its name."""
    files, manifest = {}, []
    for name, built in images.items():
        layers = {f"{built.id[7:]}{number}/layer.tar": layer for number, layer in enumerate(built.layers)}
        files |= {**layers, f"{built.id[7:]}.json": built.configuration}
        manifest.append({"Config": f"{built.id[7:]}.json", "RepoTags": [name], "Layers": list(layers)})
    return files | {"manifest.json": json.dumps(manifest).encode()}


def layout(name, *platforms, compress=gzip.compress, key="io.containerd.image.name"):
    """Return the files of an OCI layout in which `name` is an index of these images."""
    files = {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}'}

    def blob(content):
        content = content if isinstance(content, bytes) else json.dumps(content).encode()
        files[f"blobs/sha256/{digest(content)[7:]}"] = content
        return {"digest": digest(content), "size": len(content)}

    manifests = [{"digest": digest(b"not saved"), "platform": {"os": "linux", "architecture": "mips"}}]
    for built in platforms:
        manifest = {"config": blob(built.configuration), "layers": [blob(compress(layer)) for layer in built.layers]}
        manifests.append(blob(manifest) | {"platform": {"os": "linux", "architecture": built.architecture}})
    index = {"manifests": [blob({"manifests": manifests}) | {"annotations": {key: name}}]}
    return files | {"index.json": json.dumps(index).encode()}


def as_tar(files):
    return tar(*(file(name, content) for name, content in files.items()))


def write_folder(path, files):
    for name, content in files.items():
        (path / name).parent.mkdir(parents=True, exist_ok=True)
        (path / name).write_bytes(content)
    return path


def offer(directory, monkeypatch, content):
    """Make `content` the only archive.  Each call takes a new name, because a process reads an archive once."""
    path = directory / f"images-{len(list(directory.glob('images-*')))}.tar"
    path.write_bytes(content)
    monkeypatch.setenv("KNHK_IMAGE_ARCHIVES", str(path))
    return path


def description(root):
    """Return all that a program can see of a tree, and that does not come from the file system."""
    found = {}
    for path in (root, *root.rglob("*")):
        status = path.lstat()
        links = None if stat.S_ISDIR(status.st_mode) else status.st_nlink
        content = path.read_bytes() if stat.S_ISREG(status.st_mode) else None
        if path.is_symlink():
            content = os.fsencode(path.readlink())
        found[str(path.relative_to(root))] = (stat.filemode(status.st_mode), status.st_mtime_ns / 1e9, links, content)
    return found
