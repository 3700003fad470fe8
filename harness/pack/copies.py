"""Copies the subject's files and the run's files into the folder, without secrets and without the sender's paths."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Any

import msgspec
import yaml

from harness.pack.files import Needs
from harness.project import PYPROJECT
from harness.run.packed import SUBJECT
from harness.run.programs.builds import FILES_MAX
from harness.subjects.subject import Subject
from harness.support.errors import require
from harness.support.secret_values import Secrets, is_secret_name

FILE_BYTES_MAX = 64 << 20
SUBJECT_BYTES_MAX = 256 << 20
TEXT_BYTES_MAX = 4 << 20
"""A larger file is not edited, but left out if it has a secret."""
VARIABLES, SECRET = "it has variables, which may be secrets", "it is a secret"
_ENV_FILE = re.compile(r"\.env(\..*)?|.*\.env|\.envrc")
_SECRET_FILE = re.compile(r"\.netrc|\.pgpass|\.npmrc|\.pypirc|id_(rsa|ecdsa|ed25519)|.*\.(key|p12|pfx|jks|keystore)")
_PRIVATE_KEY = re.compile(rb"-----BEGIN [A-Z ]*PRIVATE KEY-----\s+[\w+/:-]{9}")
_SETTING = re.compile(r"""^[ \t]*(?:export )?(\w+)[ \t]*=[ \t]*(?:"([^"]*)"|'([^']*)'|(.*?))[ \t\r]*(?: #.*)?$""", re.M)
_RANDOM = re.compile(r"(?=.*\d)(?=.*[A-Za-z])[\w+=-]{16,}")
"""In a file of variables, such a value is a secret under any name."""
_ROOT_MARK = b"# The project's root, from which adapters import.\n"


class Copies:
    """The constructor chooses the files, and finds the secrets in them and in `logs`.  Raises BadInput and OSError."""

    def __init__(self, needs: Needs, subject: Subject, secrets: Secrets, logs: Sequence[Path] = ()) -> None:
        self._needs, self._secrets = needs, secrets
        self.left_out: dict[str, str] = {}
        """The reason for each file."""
        self.variables: dict[str, str] = {}
        """Those of the files of variables, and the secrets of the environment, if a packed file names them."""
        self.with_senders_paths: list[str] = []
        self.packed: list[str] = []
        self._texts: dict[Path, str] = {}
        self._binaries: list[Path] = []
        places = [needs.moved.get(file, file).parent for file in needs.files]
        self._base = Path(os.path.commonpath([needs.root, *places])) if places else needs.root
        require(len(needs.files) <= FILES_MAX, str(needs.root), "", f"the run needs more than {FILES_MAX} files")
        self._choose(subject, logs)

    def name_of(self, path: Path) -> str:
        """Return where a file or directory of the project lies in the folder."""
        return PurePosixPath(SUBJECT, self._needs.moved.get(path, path).relative_to(self._base)).as_posix()

    def is_named(self, path: str) -> bool:
        """Whether a packed file has this absolute path."""
        return any(path in text for text in self._texts.values())

    def _choose(self, subject: Subject, logs: Sequence[Path]) -> None:
        beside = [subject.file.parent, *(file.parent for file in subject.compose_files)] if subject.file else []
        env_files = {file for folder in (self._needs.root, *beside) for file in folder.glob(".env") if file.is_file()}
        env_files |= {file for file in self._needs.files if _ENV_FILE.fullmatch(file.name)}
        env_files |= _env_files_of(subject.compose_files)
        secret_files = self._note_secrets_of_compose(subject)
        variables: dict[str, str] = {}
        for file in sorted(env_files):
            self._leave_out(file, VARIABLES)
            variables |= self._read_variables(file)
        room = SUBJECT_BYTES_MAX
        for file in sorted(self._needs.files.keys() - env_files, key=lambda file: (file.stat().st_size, file)):
            size = file.stat().st_size
            if file in secret_files or _SECRET_FILE.fullmatch(file.name):
                self._leave_out(file, SECRET)
            elif size > min(FILE_BYTES_MAX, room):
                limits = f"{FILE_BYTES_MAX >> 20} MiB for a file, and {SUBJECT_BYTES_MAX >> 20} MiB for all"
                self._leave_out(file, f"it has {size >> 20} MiB; the limits are {limits}")
            else:
                room -= size
                self._take(file)
        words = set(re.findall(r"\w+", "\n".join(self._texts.values())))
        environment = {name: value for name, value in os.environ.items() if name in words} | _secrets_shown_in(logs)
        self._secrets.find_in_table(environment, "the environment")
        with_secrets = {name: value for name, value in environment.items() if self._secrets.hidden(value) != value}
        self.variables = {name: value for name, value in variables.items() if name in words} | with_secrets

    def _note_secrets_of_compose(self, subject: Subject) -> set[Path]:
        """Return the files of the project's `secrets`."""
        if subject.compose_project is None:
            return set()
        config = subject.compose_project.config
        files = set()
        for name, entry in config.get("secrets", {}).items():
            if "file" in entry:
                files.add(file := Path(entry["file"]))
                self._leave_out(file, SECRET)
                self._secrets.add(name, _beginning_of(file).strip(), file.name)
            elif variable := entry.get("environment"):
                self._secrets.add(variable, entry.get("x-knhk-value", ""), "the environment")
        self._secrets.find_in_table(config.get("services", {}), "the compose project")
        return files

    def _read_variables(self, file: Path) -> dict[str, str]:
        variables = {name: "".join(values) for name, *values in _SETTING.findall(_beginning_of(file))}
        self._secrets.find_in_table(variables, file.name)
        for name, value in variables.items():
            if _RANDOM.fullmatch(value):
                self._secrets.add(name, value, file.name)
        return variables

    def _take(self, file: Path) -> None:
        content = file.read_bytes()
        if len(content) > TEXT_BYTES_MAX or b"\0" in content:
            self._binaries.append(file)
        elif _PRIVATE_KEY.search(content):
            self._leave_out(file, "it has a private key")
        else:
            text = self._texts[file] = content.decode(errors="surrogateescape")
            self._secrets.find_in_file(text, self.name_of(file))

    def _leave_out(self, file: Path, reason: str) -> None:
        self.left_out[self.name_of(file) if file.is_relative_to(self._base) else file.name] = reason

    def write_subject(self, folder: Path) -> None:
        for file, text in self._texts.items():
            if file.suffix == ".toml":  # the paths in a subject's file begin at its directory
                text = text.replace(f"{self._base}/", f"{os.path.relpath(self._base, file.parent)}/")
            if any(path.name and f"{path}/" in text for path in (self._base, Path.home())):
                self.with_senders_paths.append(self.name_of(file))
            self._write(folder, file, self._secrets.hidden(text).encode(errors="surrogateescape"))
        # By chance, a large file has each short word.
        distinct = [os.fsencode(value) for value in self._secrets.found if len(value) >= 8 and not value.isalpha()]
        for file in self._binaries:
            content = file.read_bytes()
            if any(value in content for value in distinct):
                self._leave_out(file, "it has a secret, and is no text")
            else:
                self._write(folder, file, content)
        mark = folder / self.name_of(self._needs.root) / PYPROJECT
        if self.packed and not mark.exists():
            mark.parent.mkdir(parents=True, exist_ok=True)
            mark.write_bytes(_ROOT_MARK)
        self.packed.sort()

    def _write(self, folder: Path, file: Path, content: bytes) -> None:
        """A link becomes a file.  The copy is for another user, so it is not as private as its original."""
        copy = folder / self.name_of(file)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.touch(mode=0o777 if os.access(file, os.X_OK) else 0o666)
        copy.write_bytes(content)
        self.packed.append(self.name_of(file))

    def cleaned(self, text: str, trial: Path | None = None) -> str:
        """Return a text of a run for the folder.  Its paths begin at the folder, also those of a `trial` of it."""
        places = {str(trial): ""} if trial else {}
        places |= {str(self._base): f"{SUBJECT}/", str(Path.home()): "~/"}
        for path, shown in places.items():
            if path != "/":
                text = re.sub(rf"(?<![\w./]){re.escape(path)}/", shown, text)
        return self._secrets.hidden(text)

    def cleaned_json(self, line: bytes, trial: Path | None = None) -> bytes:
        """Only strings are edited, so the result is JSON of the same form."""

        def clean(value: Any) -> Any:
            if isinstance(value, dict):
                return {key: clean(item) for key, item in value.items()}
            if isinstance(value, list):
                return list(map(clean, value))
            return self.cleaned(value, trial) if isinstance(value, str) else value

        text = line.decode(errors="replace")
        if not self._secrets.found and self.cleaned(text, trial) == text:
            return line
        return msgspec.json.encode(clean(msgspec.json.decode(line))) + b"\n"


def _secrets_shown_in(logs: Sequence[Path]) -> dict[str, str]:
    """A library may read a variable that no packed file names, such as PGPASSWORD."""
    secrets = {name: value for name, value in os.environ.items() if is_secret_name(name) and len(value) >= 6}
    shown: dict[str, str] = {}
    for log in logs if secrets else ():
        content = log.read_bytes()
        shown |= {name: value for name, value in secrets.items() if os.fsencode(value) in content}
    return shown


def _beginning_of(file: Path) -> str:
    with suppress(OSError), file.open(encoding="utf-8-sig", errors="replace") as stream:
        return stream.read(TEXT_BYTES_MAX)
    return ""


def _env_files_of(compose_files: Iterable[Path]) -> set[Path]:
    """Such a file may have any name.  Compose's own summary of a project no longer names it."""
    files = set()
    for compose in compose_files:
        with suppress(yaml.YAMLError, AttributeError, KeyError, TypeError):  # a tag of Compose, such as !reset
            for service in yaml.load(_beginning_of(compose), yaml.BaseLoader).get("services", {}).values():
                named = service.get("env_file", [])
                for entry in named if isinstance(named, list) else [named]:
                    name = entry["path"] if isinstance(entry, dict) else entry
                    files.add(Path(os.path.normpath(compose.parent / name)))
    return files
