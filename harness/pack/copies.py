"""Copies the subject's files and the run's files into the folder, without secrets and without the sender's paths."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

import msgspec

from harness.pack import secret_search as search
from harness.pack.env_files import HEADING, Variable, tells_nothing_new, variables_in, words_in
from harness.pack.files import Needs
from harness.pack.last_search import PRIVATE_KEY, is_certain, why_not_packed
from harness.pack.names import hidden_value, hits_to_replace, note_names
from harness.pack.texts import Text, beginning_of, decoded
from harness.project import PYPROJECT
from harness.run.programs.builds import FILES_MAX
from harness.run.records.packed import SUBJECT
from harness.subjects.subject import Subject
from harness.support.errors import require
from harness.support.secret_forms import Hit
from harness.support.secret_values import Secrets

FILE_BYTES_MAX = 64 << 20
SUBJECT_BYTES_MAX = 256 << 20
VARIABLES, SECRET = "it has variables, which may be secrets", "it is a secret"
_ENV_FILE = re.compile(r"\.env(\..*)?|.*\.env|\.envrc")
_SECRET_FILE = re.compile(r"\.netrc|\.pgpass|\.npmrc|\.pypirc|id_(rsa|ecdsa|ed25519)|.*\.(key|p12|pfx|jks|keystore)")
_OUR_WORDS = "delivered dropped"
"""The fates of messages, which no placeholder may replace."""
_OUR_FIELDS = {
    "kind",
    "phase",
    "stage",
    "outcome",
    "level",
    "name",
    "action",
    "backend",
    "validity",
    "checker",
    "topic",
}
"""A private value may be a word of ours, as in PHASE=load.  These fields keep it, so the run stays readable."""
_OUR_WORD = re.compile("[a-z_-]+")
_ROOT_MARK = b"# The project's root, from which adapters import.\n"


class Copies:
    """The constructor chooses the files, and finds the secrets in them and in `logs`.  Raises BadInput and OSError."""

    def __init__(
        self, needs: Needs, subject: Subject, secrets: Secrets, logs: Sequence[Path] = (), plan: str = ""
    ) -> None:
        self._needs, self._secrets = needs, secrets
        self.left_out: dict[str, str] = {}
        """The reason for each file."""
        self.variables: dict[str, str] = {}
        """Those of the files of variables, and the secrets of the environment, if a packed file names them."""
        self.with_senders_paths: list[str] = []
        self.packed: list[str] = []
        self.stand_ins: dict[Path, str] = {}
        """The texts that are written in place of a compose project's `env_file` and `secrets`."""
        self.masked: set[Path] = set()
        """The files of variables in which a value has a placeholder only because it may be private."""
        self._plan = plan
        self._texts: dict[Path, Text] = {}
        self._binaries: list[Path] = []
        self._public_text = ""
        """What the folder has anyway: the packed texts without their secrets, their names, and the plan."""
        self._public_words: set[str] = set()
        places = [needs.moved.get(file, file).parent for file in (*needs.files, *needs.env_files)]
        self._base = Path(os.path.commonpath([needs.root, *places])) if places else needs.root
        require(len(needs.files) <= FILES_MAX, str(needs.root), "", f"the run needs more than {FILES_MAX} files")
        self._choose(subject, logs, plan)

    def name_of(self, path: Path) -> str:
        """Return where a file or directory of the project lies in the folder."""
        return PurePosixPath(SUBJECT, self._needs.moved.get(path, path).relative_to(self._base)).as_posix()

    def is_named(self, path: str) -> bool:
        """Whether a packed file has this absolute path."""
        return any(path in text.text for text in self._texts.values())

    def is_missing(self, path: Path) -> bool:
        """Whether the folder has neither this file nor its stand-in."""
        return path not in self._needs.files and path not in self.stand_ins

    def _choose(self, subject: Subject, logs: Sequence[Path], plan: str) -> None:
        beside = [subject.file.parent, *(file.parent for file in subject.compose_files)] if subject.file else []
        env_files = {file for folder in (self._needs.root, *beside) for file in folder.glob(".env") if file.is_file()}
        withheld = self._needs.privacy.withheld
        env_files |= {file for file in (*self._needs.files, *withheld) if _ENV_FILE.fullmatch(file.name)}
        env_files |= self._needs.env_files
        with_stand_in = self._needs.env_files | env_files.intersection(self._needs.included)
        variables = {file: variables_in(file) for file in sorted(filter(Path.is_file, env_files))}
        for file, own in variables.items():
            search.find_in_variables(self._secrets, {name: value for name, value, _ in own}, file.name)
        self._note_secrets_of_compose(subject)
        self._take_all(self._needs.files.keys() - env_files - self.stand_ins.keys())
        packed_text = "\n".join(text.text for text in self._texts.values())
        search.find_in_withheld(self._secrets, self._needs.privacy.withheld, packed_text)

        words = set(re.findall(r"\w+", packed_text))
        environment = {name: value for name, value in os.environ.items() if name in words}
        environment |= search.variables_shown_in(logs)
        search.find_in_variables(self._secrets, environment, search.ENVIRONMENT)
        self._note_names()
        self._note_what_is_public(subject, plan)
        self.find_in_logs(logs)
        for file, own in variables.items():
            if file in with_stand_in:
                self.stand_ins[file] = HEADING + "".join(self._line_of(variable, file, subject) for variable in own)
            else:
                self._leave_out(file, VARIABLES)
                self.variables |= {name: value for name, value, _ in own if name in words}
        for name, value in environment.items():
            if hidden_value(self._secrets, name, value) != value:
                self.variables[name] = value

    def _note_secrets_of_compose(self, subject: Subject) -> None:
        if subject.compose_project is None:
            return
        config = subject.compose_project.config
        for name, entry in config.get("secrets", {}).items():
            if "file" in entry:
                file = Path(entry["file"])
                content = beginning_of(file)
                if value := content.strip():
                    self._secrets.add_as_it_is(name, value, file.name)
                    search.find_in_private_file(self._secrets, content, file.name)
                if file.is_relative_to(self._base) and file.is_file():
                    placeholder = self._secrets.found[value].placeholder if value else ""
                    self.stand_ins[file] = placeholder + content[len(content.rstrip()) :]
                    self._secrets.replaced.add(value)
                else:
                    self._leave_out(file, SECRET)
            elif variable := entry.get("environment"):
                self._secrets.add(variable, entry.get("x-knhk-value", ""), search.ENVIRONMENT)
        self._secrets.find_in_table(config.get("services", {}), "the compose project")

    def _take_all(self, files: set[Path]) -> None:
        room = SUBJECT_BYTES_MAX
        for file in sorted(files, key=lambda file: (file.stat().st_size, file)):
            size = file.stat().st_size
            if size > min(FILE_BYTES_MAX, room):
                limits = f"{FILE_BYTES_MAX >> 20} MiB for a file, and {SUBJECT_BYTES_MAX >> 20} MiB for all"
                self._leave_out(file, f"it has {size >> 20} MiB; the limits are {limits}")
            else:
                room -= size
                self._take(file)

    def _take(self, file: Path) -> None:
        text = decoded(file.read_bytes())
        has_key = text.is_editable and PRIVATE_KEY.search(text.text)
        if has_key or _SECRET_FILE.fullmatch(file.name):
            self._leave_out(file, "it has a private key" if has_key else SECRET)
            if text.is_editable:
                search.find_in_private_file(self._secrets, text.text, file.name)
        elif text.is_editable:
            self._texts[file] = text
            search.find_in_file(self._secrets, text.text, self.name_of(file))
        else:
            self._binaries.append(file)

    def _note_what_is_public(self, subject: Subject, plan: str) -> None:
        texts = [plan, _OUR_WORDS, *map(self.name_of, self._needs.files), *(t.text for t in self._texts.values())]
        if subject.compose_project is not None:  # the report names the images, whose names may come from variables
            texts += [service.get("image", "") for service in subject.compose_project.config["services"].values()]
        self._public_text = self._hidden("\n".join(texts), "", is_certain)
        self._public_words = set(words_in(self._public_text))

    def find_in_logs(self, logs: Sequence[Path]) -> None:
        search.find_in_logs(self._secrets, logs, self._public_words)
        self._note_names()

    def _note_names(self) -> None:
        texts = {self.name_of(file): "" for file in self._binaries}
        texts |= {self.name_of(file): text.text for file, text in self._texts.items()}
        if self._secrets.found:
            note_names(self._secrets, texts, self._plan)

    def _hidden(self, text: str, source: str, counts: Callable[[str, Hit], bool]) -> str:
        return self._secrets.hidden(text, counts=counts, hits=hits_to_replace(self._secrets, text, source))

    def _line_of(self, variable: Variable, file: Path, subject: Subject) -> str:
        """Return a line of a stand-in.  If the user has named the file, only its secrets are replaced."""
        name, value, written = variable
        hidden = hidden_value(self._secrets, name, value)
        if value in self._secrets.also_names and hidden == value:  # this variable means the name
            return f"{name}={written}\n"
        may_stay = file in self._needs.included or tells_nothing_new(hidden, self._public_words)
        if may_stay and value not in self._secrets.found:
            return f"{name}={self._hidden(written, '', lambda text, hit: True)}\n"
        if value not in self._secrets.found:
            self.masked.add(file)
        services = subject.compose_project.config["services"].values() if subject.compose_project else ()
        resolved = [service.get("environment", {}).get(name) for service in services]
        spellings = [text.replace("$$", "$") for text in resolved if text] if re.search(r"[$\\]", value) else []
        self._secrets.add_as_it_is(name, value, file.name, spellings=spellings)
        self._secrets.replaced.add(value)
        return f"{name}={self._secrets.found[value].placeholder}\n"

    def _leave_out(self, file: Path, reason: str) -> None:
        self.left_out[self.shown_name_of(file)] = reason

    def shown_name_of(self, path: Path) -> str:
        return self.name_of(path) if path.is_relative_to(self._base) else path.name

    def write_subject(self, folder: Path) -> None:
        for file, original in self._texts.items():
            text = original.text
            if file.suffix == ".toml":  # the paths in a subject's file begin at its directory
                text = text.replace(f"{self._base}/", f"{os.path.relpath(self._base, file.parent)}/")
            if any(path.name and f"{path}/" in text for path in (self._base, Path.home())):
                self.with_senders_paths.append(self.name_of(file))
            self._write(folder, file, original.encoded(self._hidden(text, self.name_of(file), is_certain)))
        for file, text in self.stand_ins.items():
            self._write(folder, file, text.encode(errors="surrogateescape"))
        for file in self._binaries:
            content = file.read_bytes()
            if reason := why_not_packed(self._secrets, content):
                self._leave_out(file, reason)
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
        return self._hidden(text, "", self._is_private)

    def _is_private(self, text: str, piece: Hit) -> bool:
        """A piece of a secret may be a name that the run needs, as "postgres16" is of "postgres16-admin"."""
        return text[piece.start : piece.end] not in self._public_text

    def cleaned_json(self, line: bytes, trial: Path | None = None) -> bytes:
        """Only strings are edited, so the result is JSON of the same form."""

        def clean(value: Any, *, is_ours: bool) -> Any:
            if isinstance(value, dict):
                return dict(clean_field(key, item, is_ours=is_ours) for key, item in value.items())
            if isinstance(value, list):
                return [clean(item, is_ours=is_ours) for item in value]
            return self.cleaned(value, trial) if isinstance(value, str) else value

        def clean_field(key: str, item: Any, *, is_ours: bool) -> tuple[str, Any]:
            if is_ours and key in _OUR_FIELDS and isinstance(item, str) and _OUR_WORD.fullmatch(item):
                return key, item
            if isinstance(item, str) and item in self._secrets.also_names:
                item = hidden_value(self._secrets, key, item)
            if not _OUR_WORD.fullmatch(key):
                key = self.cleaned(key, trial)
            return key, clean(item, is_ours=is_ours and key not in ("value", "data"))

        text = line.decode(errors="replace")
        if not self._secrets.found and self.cleaned(text, trial) == text:
            return line
        return msgspec.json.encode(clean(msgspec.json.decode(line), is_ours=True)) + b"\n"
