"""Copies the files of a subject into a packed folder, and removes secrets and the sender's paths from them.

`knhk pack` writes a *packed folder*, with which someone else can replay a failed run.  The *sender* is the user who
packs it, and the *subject* is the system under test.

The module `folder` creates one `FileCopier`, which works in two phases.  All secrets must be known before anything is
written, because a secret that is found in one file is redacted in all of them.

1. The constructor reads the files, and collects the secrets in them, in the environment and in the run's logs.
2. `write_subject` writes the copies.  `sanitize` and `sanitize_json` then clean the run's logs and history.

What happens to a file depends on its kind:

    text                                          copied with a placeholder such as SECRET_1 for each secret
    binary, or too large to edit                  copied unchanged, or left out if it contains a secret
    a private key, .netrc, .env and the like      left out
    `env_file` or `secrets` of a compose project  replaced by a *stand-in*: a file of the same form with placeholders,
                                                  because the project does not start without it
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Sequence
from pathlib import Path, PurePosixPath
from typing import Any

import msgspec

from harness.pack import secret_search
from harness.pack.env_files import STAND_IN_HEADER, Variable, reveals_nothing_new, variables_in, words_in
from harness.pack.files import RequiredFiles
from harness.pack.final_scan import PRIVATE_KEY, is_certain, reason_to_leave_out
from harness.pack.name_collisions import hits_to_redact, record_collisions, redact_value
from harness.pack.texts import DecodedFile, decode_text, read_head
from harness.project import PYPROJECT
from harness.run.programs.builds import FILES_MAX
from harness.run.records.packed import SUBJECT
from harness.subjects.subject import Subject
from harness.support.errors import require
from harness.support.secret_forms import Hit
from harness.support.secret_values import Secrets

FILE_BYTES_MAX = 64 << 20
SUBJECT_BYTES_MAX = 256 << 20
ENV_FILE_REASON, SECRET_FILE_REASON = "it is an env file, and may have secrets", "it is a secret"
_ENV_FILE = re.compile(r"\.env(\..*)?|.*\.env|\.envrc")
_SECRET_FILE = re.compile(r"\.netrc|\.pgpass|\.npmrc|\.pypirc|id_(rsa|ecdsa|ed25519)|.*\.(key|p12|pfx|jks|keystore)")
_MESSAGE_FATES = "delivered dropped"
"""Words that the harness writes into messages.json.  They count as public, so that no placeholder replaces them."""
_HARNESS_FIELDS = {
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
"""The JSON fields whose values the harness defines.  They are not redacted, or the run could not be read any more: a
private value may equal such a word, as in PHASE=load."""
_HARNESS_WORD = re.compile("[a-z_-]+")
_EMPTY_PYPROJECT = b"# The project's root, from which adapters import.\n"


class FileCopier:
    """Copies the `required` files without their secrets.  Raises BadInput and OSError.

    The constructor adds to `secrets` what it finds in those files and in `logs`.  `plan` is the plan as JSON.
    """

    def __init__(
        self, required: RequiredFiles, subject: Subject, secrets: Secrets, logs: Sequence[Path] = (), plan: str = ""
    ) -> None:
        self._required, self._secrets = required, secrets
        self.left_out: dict[str, str] = {}
        """The files that are left out, each with the reason."""
        self.variables: dict[str, str] = {}
        """The variables to set for a replay, not yet redacted: those of omitted env files, and secret ones."""
        self.with_absolute_paths: list[str] = []
        """The packed files that refer to the sender's project or home directory by an absolute path."""
        self.packed: list[str] = []
        """The written files, by their paths in the folder."""
        self.stand_ins: dict[Path, str] = {}
        """The text of the stand-in for each env file and compose secret."""
        self.masked: set[Path] = set()
        """The env files in which a value is redacted only as a precaution."""
        self._plan = plan
        self._texts: dict[Path, DecodedFile] = {}
        self._binaries: list[Path] = []
        self._public_text = ""
        """The text that the folder reveals anyway: the redacted files, their paths, and the plan."""
        self._public_words: set[str] = set()
        directories = [required.moved.get(file, file).parent for file in (*required.files, *required.env_files)]
        self._base = Path(os.path.commonpath([required.root, *directories])) if directories else required.root
        """The sender's directory that becomes subject/ in the folder."""
        require(len(required.files) <= FILES_MAX, str(required.root), "", f"the run needs more than {FILES_MAX} files")
        self._read_and_search(subject, logs, plan)

    def packed_path(self, path: Path) -> str:
        """Return the path in the folder for a file or directory of the project."""
        return PurePosixPath(SUBJECT, self._required.moved.get(path, path).relative_to(self._base)).as_posix()

    def is_mentioned(self, path: str) -> bool:
        """Return whether the text of a packed file contains this absolute path."""
        return any(path in text.text for text in self._texts.values())

    def is_missing(self, path: Path) -> bool:
        """Return whether the folder gets neither this file nor a stand-in for it."""
        return path not in self._required.files and path not in self.stand_ins

    def _read_and_search(self, subject: Subject, logs: Sequence[Path], plan: str) -> None:
        """Read all files, and find all secrets.  The order of the searches determines the numbers of placeholders."""
        env_files = self._env_files(subject)
        variables_by_file = {file: variables_in(file) for file in sorted(filter(Path.is_file, env_files))}
        for file, variables in variables_by_file.items():
            secret_search.find_in_variables(self._secrets, {name: value for name, value, _ in variables}, file.name)
        self._find_compose_secrets(subject)
        self._read_files(self._required.files.keys() - env_files - self.stand_ins.keys())
        packed_text = "\n".join(decoded.text for decoded in self._texts.values())
        secret_search.find_in_withheld(self._secrets, self._required.privacy.withheld, packed_text)

        # An environment variable matters if a packed file mentions its name, or if a log has its value.
        packed_words = set(re.findall(r"\w+", packed_text))
        environment = {name: value for name, value in os.environ.items() if name in packed_words}
        environment |= secret_search.logged_variables(logs)
        secret_search.find_in_variables(self._secrets, environment, secret_search.ENVIRONMENT)
        self._record_name_collisions()
        self._record_public_text(subject, plan)
        self.find_in_logs(logs)

        for file, variables in variables_by_file.items():
            if file in self._required.env_files or file in self._required.included:
                lines = [self._stand_in_line(variable, file, subject) for variable in variables]
                self.stand_ins[file] = STAND_IN_HEADER + "".join(lines)
            else:
                self._leave_out(file, ENV_FILE_REASON)
                self.variables |= {name: value for name, value, _ in variables if name in packed_words}
        for name, value in environment.items():
            if redact_value(self._secrets, name, value) != value:
                self.variables[name] = value

    def _env_files(self, subject: Subject) -> set[Path]:
        """Return the env files that the run may have read, including a .env that a tool loads without being told."""
        directories = [self._required.root]
        if subject.file:
            directories += [subject.file.parent, *(file.parent for file in subject.compose_files)]
        implicit = {file for directory in directories for file in directory.glob(".env") if file.is_file()}
        referenced = (*self._required.files, *self._required.privacy.withheld)
        return implicit | {file for file in referenced if _ENV_FILE.fullmatch(file.name)} | self._required.env_files

    def _find_compose_secrets(self, subject: Subject) -> None:
        """Add the secrets of a compose project, and prepare a stand-in for each file in its `secrets`."""
        if subject.compose_project is None:
            return
        config = subject.compose_project.config
        for name, entry in config.get("secrets", {}).items():
            if "file" in entry:
                file = Path(entry["file"])
                content = read_head(file)
                if value := content.strip():
                    self._secrets.add_as_it_is(name, value, file.name)
                    secret_search.find_in_private_file(self._secrets, content, file.name)
                if file.is_relative_to(self._base) and file.is_file():
                    placeholder = self._secrets.found[value].placeholder if value else ""
                    self.stand_ins[file] = placeholder + content[len(content.rstrip()) :]
                    self._secrets.replaced.add(value)
                else:
                    self._leave_out(file, SECRET_FILE_REASON)
            elif variable := entry.get("environment"):
                self._secrets.add(variable, entry.get("x-knhk-value", ""), secret_search.ENVIRONMENT)
        self._secrets.find_in_table(config.get("services", {}), "the compose project")

    def _read_files(self, files: set[Path]) -> None:
        """Read the files, smallest first, and leave out those that exceed the size limits."""
        bytes_left = SUBJECT_BYTES_MAX
        for file in sorted(files, key=lambda file: (file.stat().st_size, file)):
            size = file.stat().st_size
            if size > min(FILE_BYTES_MAX, bytes_left):
                limits = f"{FILE_BYTES_MAX >> 20} MiB for a file, and {SUBJECT_BYTES_MAX >> 20} MiB for all"
                self._leave_out(file, f"it has {size >> 20} MiB; the limits are {limits}")
            else:
                bytes_left -= size
                self._read_file(file)

    def _read_file(self, file: Path) -> None:
        """Classify a file as private, text or binary, and add the secrets in its text."""
        decoded = decode_text(file.read_bytes())
        has_key = decoded.is_editable and PRIVATE_KEY.search(decoded.text)
        if has_key or _SECRET_FILE.fullmatch(file.name):
            self._leave_out(file, "it has a private key" if has_key else SECRET_FILE_REASON)
            if decoded.is_editable:
                secret_search.find_in_private_file(self._secrets, decoded.text, file.name)
        elif decoded.is_editable:
            self._texts[file] = decoded
            secret_search.find_in_file(self._secrets, decoded.text, self.packed_path(file))
        else:
            self._binaries.append(file)

    def _record_public_text(self, subject: Subject, plan: str) -> None:
        texts = [
            plan,
            _MESSAGE_FATES,
            *map(self.packed_path, self._required.files),
            *(decoded.text for decoded in self._texts.values()),
        ]
        if subject.compose_project is not None:  # the report names the images, whose names may come from variables
            texts += [service.get("image", "") for service in subject.compose_project.config["services"].values()]
        self._public_text = self._redact("\n".join(texts), "", is_certain)
        self._public_words = set(words_in(self._public_text))

    def find_in_logs(self, logs: Sequence[Path]) -> None:
        """Add the secrets that occur only in these logs."""
        secret_search.find_in_logs(self._secrets, logs, self._public_words)
        self._record_name_collisions()

    def _record_name_collisions(self) -> None:
        texts = {self.packed_path(file): "" for file in self._binaries}
        texts |= {self.packed_path(file): text.text for file, text in self._texts.items()}
        if self._secrets.found:
            record_collisions(self._secrets, texts, self._plan)

    def _redact(self, text: str, source: str, counts: Callable[[str, Hit], bool]) -> str:
        """Return the redacted text of the file `source`.

        If the text has only a piece of a secret, `counts(text, piece)` decides whether that piece is redacted.
        """
        return self._secrets.hidden(text, counts=counts, hits=hits_to_redact(self._secrets, text, source))

    def _stand_in_line(self, variable: Variable, file: Path, subject: Subject) -> str:
        """Return the line for one variable in the stand-in of an env file.

        The whole value is replaced by a placeholder, unless the folder reveals its words anyway.  In a file given to
        `--include`, only the secrets within a value are replaced.
        """
        name, value, raw_value = variable
        redacted = redact_value(self._secrets, name, value)
        # A password such as "admin" may also be an ordinary name in the project.  In ROLE=admin, it is that name.
        if value in self._secrets.also_names and redacted == value:
            return f"{name}={raw_value}\n"
        if value not in self._secrets.found:
            if file in self._required.included or reveals_nothing_new(redacted, self._public_words):
                return f"{name}={self._redact(raw_value, '', lambda text, hit: True)}\n"
            self.masked.add(file)
        self._secrets.add_as_it_is(name, value, file.name, spellings=_expanded_values(variable, subject))
        self._secrets.replaced.add(value)
        return f"{name}={self._secrets.found[value].placeholder}\n"

    def _leave_out(self, file: Path, reason: str) -> None:
        self.left_out[self.display_path(file)] = reason

    def display_path(self, path: Path) -> str:
        """Return how the report names a file that is not packed, without revealing a path outside the project."""
        return self.packed_path(path) if path.is_relative_to(self._base) else path.name

    def write_subject(self, folder: Path) -> None:
        """Write the subject's files into subject/ of the folder."""
        for file, original in self._texts.items():
            text = original.text
            if file.suffix == ".toml":  # a subject file may have paths relative to its own directory
                text = text.replace(f"{self._base}/", f"{os.path.relpath(self._base, file.parent)}/")
            if any(path.name and f"{path}/" in text for path in (self._base, Path.home())):
                self.with_absolute_paths.append(self.packed_path(file))
            self._write(folder, file, original.encode(self._redact(text, self.packed_path(file), is_certain)))
        for file, text in self.stand_ins.items():
            self._write(folder, file, text.encode(errors="surrogateescape"))
        for file in self._binaries:
            content = file.read_bytes()
            if reason := reason_to_leave_out(self._secrets, content):
                self._leave_out(file, reason)
            else:
                self._write(folder, file, content)
        # A pyproject.toml marks the root of the project, from which adapters import.
        pyproject = folder / self.packed_path(self._required.root) / PYPROJECT
        if self.packed and not pyproject.exists():
            pyproject.parent.mkdir(parents=True, exist_ok=True)
            pyproject.write_bytes(_EMPTY_PYPROJECT)
        self.packed.sort()

    def _write(self, folder: Path, file: Path, content: bytes) -> None:
        """Write the copy of `file`, as a regular file even if the original is a link.

        The copy is meant for another user, so it gets default permissions, and keeps only whether it is executable.
        """
        copy = folder / self.packed_path(file)
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.touch(mode=0o777 if os.access(file, os.X_OK) else 0o666)
        copy.write_bytes(content)
        self.packed.append(self.packed_path(file))

    def sanitize(self, text: str, trial_folder: Path | None = None) -> str:
        """Return a log line or a message without secrets, and with its paths relative to the folder.

        `knhk pack` tests the folder with a replay.  `trial_folder` is its path then, which the replay's logs contain.
        """
        replacements = {str(trial_folder): ""} if trial_folder else {}
        replacements |= {str(self._base): f"{SUBJECT}/", str(Path.home()): "~/"}
        for path, replacement in replacements.items():
            if path != "/":
                text = re.sub(rf"(?<![\w./]){re.escape(path)}/", replacement, text)
        return self._redact(text, "", self._is_private)

    def _is_private(self, text: str, piece: Hit) -> bool:
        """Return whether a piece of a secret should be redacted in a log.

        A piece that the packed files contain anyway may be a name that the run needs, as "postgres16" is for the secret
        "postgres16-admin".
        """
        return text[piece.start : piece.end] not in self._public_text

    def sanitize_json(self, line: bytes, trial_folder: Path | None = None) -> bytes:
        """Like `sanitize`, for one JSON document.  Only strings are edited, so the structure stays the same."""

        def clean(value: Any, *, is_harness_data: bool) -> Any:
            if isinstance(value, dict):
                return dict(clean_field(key, item, is_harness_data=is_harness_data) for key, item in value.items())
            if isinstance(value, list):
                return [clean(item, is_harness_data=is_harness_data) for item in value]
            return self.sanitize(value, trial_folder) if isinstance(value, str) else value

        def clean_field(key: str, item: Any, *, is_harness_data: bool) -> tuple[str, Any]:
            if is_harness_data and key in _HARNESS_FIELDS and isinstance(item, str) and _HARNESS_WORD.fullmatch(item):
                return key, item
            if isinstance(item, str) and item in self._secrets.also_names:
                item = redact_value(self._secrets, key, item)
            if not _HARNESS_WORD.fullmatch(key):
                key = self.sanitize(key, trial_folder)
            return key, clean(item, is_harness_data=is_harness_data and key not in ("value", "data"))

        text = line.decode(errors="replace")
        if not self._secrets.found and self.sanitize(text, trial_folder) == text:
            return line
        return msgspec.json.encode(clean(msgspec.json.decode(line), is_harness_data=True)) + b"\n"


def _expanded_values(variable: Variable, subject: Subject) -> list[str]:
    """Return what the services get for a value with references or escapes.  Their logs have it in that form."""
    if subject.compose_project is None or not re.search(r"[$\\]", variable.value):
        return []
    services = subject.compose_project.config["services"].values()
    values = [service.get("environment", {}).get(variable.name) for service in services]
    return [value.replace("$$", "$") for value in values if value]
