"""The random files of an embedded node: its private key beside the journal, and the secret of its user."""

from __future__ import annotations

import os
import secrets
import tempfile
from contextlib import suppress
from pathlib import Path

from knhk_mesh.errors import ConfigError, StorageError, WriteFailed, one_line
from knhk_mesh.identity import SEED_BYTES, Signer
from knhk_mesh.process.storage import DATABASE
from knhk_mesh.settings import read_seed

KEY_FILE = "node.key"
USER_SECRET_FILE = Path("knhk", "mesh.secret")


def node_id(data: str | os.PathLike[str]) -> str:
    """The id of the node with the data directory `data`, in hex.  Makes the directory and the key if they are missing.

    Raises StorageError, and ConfigError for a key that is malformed or that other users may read.
    """
    return Signer(kept_seed(Path(data))).agent_id.hex()


def kept_seed(data: Path) -> bytes:
    """The seed of the private key in `data`.  The first call makes it."""
    path = data / KEY_FILE
    try:
        if not path.exists():
            if (data / DATABASE).exists():
                raise StorageError(one_line(f"{path}: is missing, and the journal beside it belongs to that key"))
            _make_key(path)
    except OSError as error:
        raise WriteFailed(one_line(f"{path}: cannot be written: {error.strerror}")) from None
    return read_seed(path)


def folder_id(data: Path) -> str:
    """What tells this folder from a copy: no copy of the key's file has the same inode and time of change."""
    status = (data / KEY_FILE).stat()
    return f"{status.st_ino}:{status.st_ctime_ns}"


def user_secret() -> str:
    """The secret of all nodes of this user that are given none.  The first call makes it.  Raises ConfigError."""
    path = _state_folder() / USER_SECRET_FILE
    try:
        if not path.exists():
            _make_key(path)
        return read_seed(path, "the user's secret").hex()
    except OSError as error:
        raise _secret_needed(f"{path} cannot be written: {error.strerror}") from None
    except ConfigError as error:
        raise _secret_needed(str(error)) from None


def _state_folder() -> Path:
    """The user's folder for lasting state, by the XDG Base Directory Specification."""
    named = Path(os.environ.get("XDG_STATE_HOME", ""))
    if named.is_absolute():
        return named
    home = os.path.expanduser("~")  # noqa: PTH111  (Path may raise)
    if not Path(home).is_absolute() or not os.path.isdir(home):  # noqa: PTH112  (Path may raise)
        raise _secret_needed(f"this user has no home folder ({home}) to keep one in")
    return Path(home, ".local", "state")


def _secret_needed(why: str) -> ConfigError:
    return ConfigError(one_line(f"secret: is needed, so pass `secret` to Mesh: {why}"))


def _make_key(path: Path) -> None:
    """The file appears whole and durable, or not at all.  A journal whose key is lost could never be opened again."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile("w", dir=path.parent, prefix=f".{path.name}.") as draft:
        draft.write(secrets.token_hex(SEED_BYTES) + "\n")
        draft.flush()
        os.fsync(draft.fileno())
        # Unlike a rename, a link never replaces the key that another process has just made.
        with suppress(FileExistsError):
            os.link(draft.name, path)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)
