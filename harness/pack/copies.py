"""Copies the files of a subject into a packed folder, and removes secrets and the sender's paths from them.

`knhk pack` writes a *packed folder*, with which someone else can replay a failed run.  The *sender* is the user who
packs it, and the *subject* is the system under test.

The module `folder` creates one `FileCopier`, which works in two phases.  All secrets must be known before anything is
written, because a secret that is found in one file is redacted in all of them.

1. The constructor reads the files, and collects the secrets in them and in the environment.  `suspects` then lists
   what else may be a secret.
2. `write_subject` writes the copies.  `sanitize` and `sanitize_json` then clean the run's logs and history, which may
   quote a secret of the source.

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
from collections.abc import Iterable, Iterator
from itertools import islice
from pathlib import Path, PurePosixPath

import msgspec

from harness.pack.archives import members_of
from harness.pack.env_files import STAND_IN_HEADER, reveals_nothing_new, words_in
from harness.pack.files import RequiredFiles
from harness.pack.placeholders import Placeholders
from harness.pack.secret_search import Found, Suspect, is_also_a_name, secrets_in, secrets_in_private, suspects_in
from harness.project import PYPROJECT
from harness.run.programs.builds import FILES_MAX, files_below
from harness.run.records.packed import SUBJECT
from harness.run.records.store import LOG, PLAN
from harness.subjects.compose.project import Spec
from harness.subjects.compose.secret_values import VALUE
from harness.subjects.subject import Subject
from harness.support.env_files import Variable, is_env_file, variables_in
from harness.support.errors import require
from harness.support.random_words import looks_random
from harness.support.redaction import Secrets, known_secrets, secrets_of_variable
from harness.support.secret_forms import is_plain
from harness.support.secret_names import named_in_table
from harness.support.texts import DecodedFile, decode_text, read_head

FILE_BYTES_MAX = 64 << 20
SUBJECT_BYTES_MAX = 256 << 20
ENV_FILE_REASON, SECRET_FILE_REASON = "it is an env file, and may have secrets", "it is a secret"
WITHHELD_FILES_MAX, WITHHELD_BYTES_MAX = 200, 64 << 10
"""How many of the ignored files are searched, and up to which size."""
ENVIRONMENT = "the environment"
PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY[A-Z ]*-----\s+[\w+/:-]{7}")
_SECRET_FILE = re.compile(r"\.netrc|\.pgpass|\.npmrc|\.pypirc|id_(rsa|ecdsa|ed25519)|.*\.(key|p12|pfx|jks|keystore)")
_EMPTY_PYPROJECT = b"# The project's root, from which adapters import.\n"


class FileCopier:
    """Copies the `required` files without their secrets.  Raises BadInput and OSError.

    The constructor adds to `placeholders` what it finds in those files.  `plan` is the plan as JSON.
    """

    def __init__(self, required: RequiredFiles, subject: Subject, placeholders: Placeholders, plan: str = "") -> None:
        self._required, self._placeholders = required, placeholders
        self.left_out: dict[str, str] = {}
        """The files that are left out, each with the reason."""
        self.variables: dict[str, str] = {}
        """The variables to set for a replay, not yet redacted: those of omitted env files, and private ones."""
        self.with_absolute_paths: list[str] = []
        """The packed files that refer to the sender's project or home directory by an absolute path."""
        self.packed: list[str] = []
        """The written files, by their paths in the folder."""
        self.stand_ins: dict[Path, str] = {}
        """The text of the stand-in for each env file and compose secret."""
        self.masked: set[Path] = set()
        """The env files in which a value is redacted only as a precaution."""
        self._texts: dict[Path, DecodedFile] = {}
        self._binaries: list[Path] = []
        self._plan = plan
        self._of_logs: Secrets | None = None
        directories = [required.moved.get(file, file).parent for file in (*required.files, *required.env_files)]
        self._base = Path(os.path.commonpath([required.root, *directories])) if directories else required.root
        """The sender's directory that becomes subject/ in the folder."""
        require(len(required.files) <= FILES_MAX, str(required.root), "", f"the run needs more than {FILES_MAX} files")
        self._read_and_search(subject, plan)

    def packed_path(self, path: Path) -> str:
        """Return the path in the folder for a file or directory of the project."""
        return PurePosixPath(SUBJECT, self._required.moved.get(path, path).relative_to(self._base)).as_posix()

    def is_mentioned(self, path: str) -> bool:
        """Return whether the text of a packed file contains this absolute path."""
        return any(path in text.text for text in self._texts.values())

    def is_missing(self, path: Path) -> bool:
        """Return whether the folder gets neither this file nor a stand-in for it."""
        return path not in self._required.files and path not in self.stand_ins

    def _read_and_search(self, subject: Subject, plan: str) -> None:
        """Read all files, and find all secrets.  The order of the searches determines the numbers of placeholders."""
        env_files = self._env_files(subject)
        variables_by_file = {file: variables_in(file) for file in sorted(filter(Path.is_file, env_files))}
        for file, variables in variables_by_file.items():
            self._add_variables({name: value for name, value, _ in variables}, file.name)
        self._find_compose_secrets(subject)
        self._read_files(self._required.files.keys() - env_files - self.stand_ins.keys())
        texts = {self.packed_path(file): decoded.text for file, decoded in self._texts.items()} | {PLAN: plan}
        packed_text = "\n".join([*texts.values(), *map(self.packed_path, self._required.files)])
        self._add(secrets_in(plan, PLAN), PLAN)
        self._search_withheld(packed_text)
        self._add_variables(dict(os.environ), ENVIRONMENT)
        for value in [value for value in self._placeholders.by_spelling if is_also_a_name(value, texts)]:
            del self._placeholders.by_spelling[value]

        logged_names = re.findall(r"\$\{(\w+)\}", read_head(self._required.run / LOG))  # a library may read them
        names = {*re.findall(r"\w+", packed_text), *logged_names}
        images = [service.get("image", "") for service in _services_of(subject).values()]  # the report names them
        public_words = set(words_in(self._placeholders.secrets.in_source("\n".join([packed_text, *images]))))
        for file, variables in variables_by_file.items():
            if file in self._required.env_files or file in self._required.included:
                lines = [self._stand_in_line(variable, file, public_words) for variable in variables]
                self.stand_ins[file] = STAND_IN_HEADER + "".join(lines)
            else:
                self._leave_out(file, ENV_FILE_REASON)
                self.variables |= {name: value for name, value, _ in variables if name in names}
        for name in sorted(names & os.environ.keys()):
            if any(secrets_of_variable(name, os.environ[name])):
                self.variables[name] = os.environ[name]

    def _add(self, secrets: Iterable[Found], source: str) -> None:
        for name, value, spellings in secrets:
            if not self._placeholders.is_harmless(value):
                self._placeholders.add(name, value, source, spellings=spellings)

    def _add_variables(self, variables: dict[str, str], source: str) -> None:
        """Add those values that a replay will hardly need.  The others are settings, and stay out of the folder."""
        self._add((Found(*named) for named in named_in_table(variables)), source)
        for name, value in variables.items():
            for secret in secrets_of_variable(name, value):
                if looks_random(secret) and "://" not in secret:
                    self._placeholders.add(name, secret, source)

    def _search_withheld(self, packed_text: str) -> None:
        """Add the secrets of the files that Git or Docker ignores.  They are not packed, but the logs may quote them.

        Such a file may also be build output, with lines like `token: string`.  So a value that the packed files have,
        too, counts only if it looks random.
        """
        withheld = self._required.privacy.withheld
        named_first = sorted(withheld, key=lambda path: not withheld[path].is_named)
        files = (file for path in named_first for file in (files_below(path) if path.is_dir() else [path]))
        small_files = (file for file in files if file.is_file() and file.stat().st_size <= WITHHELD_BYTES_MAX)
        for file in islice(small_files, WITHHELD_FILES_MAX):
            text = read_head(file)
            found = secrets_in_private(text, file.name) if "\0" not in text else ()
            self._add(
                (secret for secret in found if looks_random(secret.value) or secret.value not in packed_text), file.name
            )

    def _env_files(self, subject: Subject) -> set[Path]:
        """Return the env files that the run may have read, including a .env that a tool loads without being told."""
        directories = [self._required.root]
        if subject.file:
            directories += [subject.file.parent, *(file.parent for file in subject.compose_files)]
        implicit = {file for directory in directories for file in directory.glob(".env") if file.is_file()}
        referenced = (*self._required.files, *self._required.privacy.withheld)
        return implicit | {file for file in referenced if is_env_file(file)} | self._required.env_files

    def _find_compose_secrets(self, subject: Subject) -> None:
        """Add the secrets of a compose project, and prepare a stand-in for each file in its `secrets`."""
        if subject.compose_project is None:
            return
        config = subject.compose_project.config
        for name, entry in config.get("secrets", {}).items():
            if "file" in entry:
                file = Path(entry["file"])
                content = read_head(file)
                value = content.strip()
                placeholder = self._placeholders.add(name, value, file.name) if value else ""
                self._add(secrets_in_private(content, file.name), file.name)
                if file.is_relative_to(self._base) and file.is_file():
                    self.stand_ins[file] = placeholder + content[len(content.rstrip()) :]
                else:
                    self._leave_out(file, SECRET_FILE_REASON)
            elif variable := entry.get("environment"):
                self._add([Found(variable, entry.get(VALUE, ""))], ENVIRONMENT)
        self._add((Found(*named) for named in named_in_table(_services_of(subject))), "the compose project")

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
                self._add(secrets_in_private(decoded.text, file.name), file.name)
        elif decoded.is_editable:
            self._texts[file] = decoded
            self._add(secrets_in(decoded.text, file.name), self.packed_path(file))
        else:
            self._binaries.append(file)

    def _stand_in_line(self, variable: Variable, file: Path, public_words: set[str]) -> str:
        """Return the line for one variable in the stand-in of an env file.

        The whole value is replaced by a placeholder, unless the folder reveals its words anyway.  In a file given to
        `--include`, only the secrets within a value are replaced.
        """
        name, value, raw_value = variable
        if value not in self._placeholders.found:
            secrets = self._placeholders.secrets
            if file in self._required.included or reveals_nothing_new(secrets.in_source(value), public_words):
                return f"{name}={secrets.in_source(raw_value)}\n"
            self.masked.add(file)
        return f"{name}={self._placeholders.add(name, value, file.name)}\n"

    def suspects(self) -> Iterator[Suspect]:
        """Yield what may still be a secret in the files that will be packed."""
        for file in sorted([*self._texts, *self._binaries]):
            name = self.packed_path(file)
            if any(looks_random(hit.secret) for hit in self._placeholders.secrets.finder.hits(name)):
                yield Suspect(name, 0, "its name has a secret")
            if file in self._texts:
                yield from suspects_in(self._texts[file].text, name, self._placeholders)
            elif not self._reason_to_leave_out(file):
                yield from self._suspects_in_archive(file)

    def _suspects_in_archive(self, file: Path) -> Iterator[Suspect]:
        name = self.packed_path(file)
        for member in members_of(file.read_bytes()):
            decoded = decode_text(member.content)
            inner_name = member.name or file.stem
            if member.is_unreadable:
                yield Suspect(name, 0, "an archive that could not be searched")
            elif "\0" not in decoded.text:
                for found in secrets_in(decoded.text, inner_name):
                    if not self._placeholders.is_harmless(found.value):
                        yield Suspect(name, 0, f"the value of {found.name} in {inner_name}", found.value)

    def _reason_to_leave_out(self, file: Path) -> str:
        """Return why a file that cannot be edited, such as an archive, must not be packed.  Return "" if it may be."""
        for member in members_of(file.read_bytes()):
            decoded = decode_text(member.content)
            holder = f"{member.name} in it" if member.name else "it"
            if decoded.is_editable and PRIVATE_KEY.search(decoded.text):
                return f"{holder} has a private key"
            hits = self._placeholders.secrets.finder.hits(decoded.text)
            if any(hit.is_whole and (decoded.is_editable or not is_plain(hit.secret)) for hit in hits):
                return f"{holder} has a secret, and cannot be edited"
        return ""

    def _leave_out(self, file: Path, reason: str) -> None:
        self.left_out[self.display_path(file)] = reason

    def display_path(self, path: Path) -> str:
        """Return how the report names a file that is not packed, without revealing a path outside the project."""
        return self.packed_path(path) if path.is_relative_to(self._base) else path.name

    def write_subject(self, folder: Path) -> None:
        """Write the subject's files into subject/ of the folder."""
        secrets = self._placeholders.secrets
        for file, original in self._texts.items():
            text = original.text
            if file.suffix == ".toml":  # a subject file may have paths relative to its own directory
                text = text.replace(f"{self._base}/", f"{os.path.relpath(self._base, file.parent)}/")
            if any(path.name and f"{path}/" in text for path in (self._base, Path.home())):
                self.with_absolute_paths.append(self.packed_path(file))
            self._write(folder, file, original.encode(secrets.in_source(text)))
        for file, text in self.stand_ins.items():
            self._write(folder, file, text.encode(errors="surrogateescape"))
        for file in self._binaries:
            if reason := self._reason_to_leave_out(file):
                self._leave_out(file, reason)
            else:
                self._write(folder, file, file.read_bytes())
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
        return self._secrets_of_logs().in_text(self._with_relative_paths(text, trial_folder))

    def sanitize_json(self, line: bytes, trial_folder: Path | None = None) -> bytes:
        """Like `sanitize`, for one JSON document.  Only strings are edited, so the structure stays the same."""
        document = msgspec.json.decode(self._with_relative_paths(line.decode(errors="replace"), trial_folder))
        return msgspec.json.encode(self._secrets_of_logs().in_data(document)) + b"\n"

    def _secrets_of_logs(self) -> Secrets:
        """A stored run may have the secrets of the environment, too."""
        if self._of_logs is None:
            self._of_logs = Secrets({**known_secrets(self._plan).placeholders, **self._placeholders.by_spelling})
        return self._of_logs

    def _with_relative_paths(self, text: str, trial_folder: Path | None) -> str:
        replacements = {str(trial_folder): ""} if trial_folder else {}
        replacements |= {str(self._base): f"{SUBJECT}/", str(Path.home()): "~/"}
        for path, replacement in replacements.items():
            if path != "/":
                text = re.sub(
                    rf"(?:(?<![\w./])|(?<=\\[nt])){re.escape(path)}/", replacement, text
                )  # also behind JSON's \n
        return text


def _services_of(subject: Subject) -> Spec:
    return dict(subject.compose_project.config.get("services", {})) if subject.compose_project else {}
