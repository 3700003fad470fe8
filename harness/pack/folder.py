"""Writes the folder of `knhk pack`: one failed run, the files needed to replay it, and a bug report.

One user, the *sender*, packs the folder so that another can reproduce the failure.  Secrets are redacted.  For a
simulated run, a *trial* replay of the folder then tests that the failure still occurs.

`write_folder` is the entry point, and `_Packer.write` has the steps.  The folder is built under a temporary name and
renamed at the end.  So an error or an interrupt never leaves a partial folder, which might still contain secrets.
"""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import chdir, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
from msgspec.structs import replace

from checkers.history import Header, read_header
from harness.backends.containers.compose.program import build_for
from harness.backends.registry import has_virtual_time
from harness.backends.simulator.messages import Messages
from harness.explain.render import failing_anomalies
from harness.explain.schedule import targets
from harness.pack.asked_version import with_version
from harness.pack.contents import Contents
from harness.pack.copies import FileCopier
from harness.pack.decisions import Decisions
from harness.pack.files import RequiredFiles
from harness.pack.other_builds import other_builds
from harness.pack.placeholders import Placeholders, Secret
from harness.pack.readme import readme
from harness.pack.trial import RUN_DIRECTORY, Trial, run_trial
from harness.plan.campaign import Expect
from harness.plan.plan import Plan, encode_plan
from harness.plan.stored_plan import read_plan
from harness.report.run_page import HERE, run_page
from harness.report.stored import read_run
from harness.run.programs.commands import start_commands
from harness.run.programs.record import installed_package, programs_on
from harness.run.records.packed import PACK, PAGE, README, Packed
from harness.run.records.store import HISTORY, LOG, MESSAGES, NODES, PLAN, VERDICT, read_verdict
from harness.run.records.versions import versions
from harness.run.target import read_replay
from harness.shrink.smallest import SMALLEST, UNFINISHED, stored_smallest
from harness.subjects.compose.builds import builders
from harness.support.errors import BadInput, require
from harness.support.output import say
from harness.support.packed_files import digests_of
from harness.support.texts import read_head

TRIES_BUDGET_S = 60.0
"""How long the trial replay may spend on counting how many other seeds reproduce the failure."""
RUN_BYTES_MAX = 512 << 20
"""The maximum size of the history and the logs together."""


def write_folder(run: Path, folder: Path, included: Sequence[Path], decisions: Decisions) -> Contents:
    """Pack `run` into the new `folder`.  If the run was shrunk, pack the smallest failing run that was found instead.

    `included` has the paths that may be packed even if Git ignores them.  Raises BadInput, and Undecided if
    `decisions` leave a possible secret open.
    """
    require(not os.path.lexists(folder), str(folder), "", "exists, and pack overwrites nothing; name a new folder")
    smallest = stored_smallest(run)
    packer = _Packer(smallest.path if smallest and smallest.path else run, included)
    try:
        with _atomic_directory(folder) as draft, TemporaryDirectory(prefix="knhk-pack-") as scratch:
            return packer.write(draft, Path(scratch), folder.name, decisions)
    except OSError as error:
        raise BadInput(str(folder), "", f"cannot be written: {error}") from None


@contextmanager
def _atomic_directory(folder: Path) -> Iterator[Path]:
    """Yield a temporary directory.  Rename it to `folder` if the block succeeds, and remove it otherwise."""
    require(folder.absolute().parent.is_dir(), str(folder), "", f"there is no directory {folder.parent}")
    draft = folder.resolve().with_name(f".knhk-pack-{os.urandom(4).hex()}")
    draft.mkdir()
    try:
        yield draft
        folder.mkdir()  # fail if it was created meanwhile: a rename would silently replace an empty directory
        draft.rename(folder)
    finally:
        shutil.rmtree(draft, ignore_errors=True)


class _Packer:
    """Packs one stored run.  The constructor checks that the run has a failure, and raises BadInput if not."""

    def __init__(self, run: Path, included: Sequence[Path]) -> None:
        self._run, self._included = run, included
        plan, self._target, _ = read_replay(run, backend=None, subject=None)
        subject = self._target.subject
        verdict = read_verdict(run)
        anomalies = targets(failing_anomalies(verdict), verdict)
        require(bool(anomalies), str(run), "", "this run has found no anomaly, so there is no failure to pack")
        require((run / HISTORY).is_file(), str(run), "", f"has no {HISTORY}; replay it, and pack the new run")
        self._anomalies = [name for name in anomalies if name.partition("/")[2] not in plan.expect.allowed]
        if not self._anomalies:  # the sender's campaign expects this bug, but the recipient's replay must fail
            self._anomalies = anomalies
            plan = replace(plan, expect=Expect())
        self._stored_programs = read_header(run / HISTORY).programs
        self._build_problem = self._build_images()
        self._programs = programs_on(self._target.backend, plan, subject)
        program_names = [Path(command.words[0]).name for command in start_commands(subject, plan.cluster.nodes)]
        # These words are never secrets, even as the value of a "token": etcd's token is only the name of its cluster.
        self._placeholders = Placeholders(public=[subject.name, "cluster", *subject.types, *program_names])
        self._plan = plan

    def _build_images(self) -> str:
        """Build the images for the trial replay from the sources that will be packed.  Return the error, or ""."""
        if has_virtual_time(self._target.backend):
            try:
                build_for(self._target.subject, archives=True)
            except BadInput as error:
                return str(error)
        return ""

    def write(self, folder: Path, scratch: Path, name: str, decisions: Decisions) -> Contents:
        """Fill `folder`, which will be renamed to `name`.  The trial replay stores its run in `scratch`."""
        subject = self._target.subject
        required = RequiredFiles(self._plan, subject, self._programs, self._run, self._included)
        plan_text = encode_plan(self._plan).decode()
        copier = self._copier = FileCopier(required, subject, self._placeholders, plan_text)
        decisions.apply(copier.suspects(), self._placeholders)
        copier.write_subject(folder)
        self._python_path = tuple(map(copier.packed_path, required.python_path))
        self._copy_run(self._run, folder)
        _write_json(folder / PACK, Packed())  # marks the folder as packed for the trial; it is rewritten below

        variables = {name: self._placeholders.in_variable(value) for name, value in copier.variables.items()}
        trial = self._run_trial(folder, scratch, variables)

        packed = self._metadata(folder, trial, copier.packed)
        _write_json(folder / PACK, packed)

        withheld = {path: why for path, why in required.privacy.withheld.items() if copier.is_missing(path)}
        # Withheld files are those that were kept out as private, for example because Git ignores them.  The report
        # names only those that the packed code names anyway.
        withheld_by_name = {copier.display_path(path): why.reason for path, why in withheld.items() if why.is_named}
        # A value without a placeholder comes from the environment or from an env file, and may still be private.
        exports = {name: value if value != copier.variables[name] else None for name, value in variables.items()}
        installed_programs = (program.file for program in self._programs if program.on_path)
        outside = {*map(str, required.outside), *filter(copier.is_mentioned, installed_programs)}
        contents = Contents(
            name=name,
            packed=packed,
            anomalies=self._anomalies,
            subject=subject,
            files=copier.packed,
            left_out=copier.left_out | withheld_by_name,
            secrets=self._secrets_in(folder, variables),
            variables={**exports, **self._compose_name_variable()},
            packages=list(filter(None, map(installed_package, sorted(required.packages)))),
            outside=sorted(map(copier.sanitize, outside)),
            with_absolute_paths=copier.with_absolute_paths,
            rebuilt=[copier.sanitize(build.line()) for build in other_builds(self._stored_programs, self._programs)],
            problem=copier.sanitize(trial.problem, folder),
            stand_ins=sorted(map(copier.packed_path, copier.stand_ins)),
            masked=sorted(copier.masked),
            withheld=withheld,
        )
        self._write_reports(folder, contents)
        return contents

    def _secrets_in(self, folder: Path, variables: dict[str, str]) -> list[Secret]:
        """Return the secrets whose placeholders the recipient will meet."""
        files = filter(Path.is_file, folder.rglob("*"))
        text = "\n".join([*variables.values(), *map(read_head, files)])
        found = self._placeholders.found.values()
        return [secret for secret in found if re.search(rf"{re.escape(secret.placeholder)}(?!\d)", text)]

    def _run_trial(self, folder: Path, scratch: Path, variables: dict[str, str]) -> Trial:
        """Replay a simulated run from the folder.  If that reproduces the failure, pack the new run instead."""
        if self._build_problem or not has_virtual_time(self._target.backend):
            return Trial(self._build_problem)
        say("replaying the copy", file=sys.stderr)
        trial = run_trial(folder, self._anomalies, scratch, variables | self._compose_name_variable(), TRIES_BUDGET_S)
        if trial.trace_hash is not None:
            for file in _run_files(folder):
                file.unlink()
            self._copy_run(scratch / RUN_DIRECTORY, folder)
        return trial

    def _metadata(self, folder: Path, trial: Trial, files: list[str]) -> Packed:
        """Return the content of pack.json.  The digests of `files` tell a replay when to rebuild the images."""
        project = self._target.subject.compose_project
        builds_images = project is not None and bool(builders(project))
        return Packed(
            harness=versions()["knhk-harness"],
            is_shrunk=self._run.resolve().name == SMALLEST and not (self._run / UNFINISHED).exists(),
            trace_hash=trial.trace_hash,
            tries=trial.tries,
            failed_tries=trial.failed_tries,
            files=digests_of(folder, files) if builds_images else {},
        )

    def _write_reports(self, folder: Path, contents: Contents) -> None:
        with chdir(folder):  # so that the commands in both reports have paths relative to the folder
            stored = read_run(HERE)
            Path(PAGE).write_text(run_page(stored), encoding="utf-8")
            Path(README).write_text(readme(stored, contents), encoding="utf-8")

    def _copy_run(self, run: Path, folder: Path) -> None:
        """Copy a run's plan, history, verdict and logs into the folder, without secrets and the sender's paths."""
        names = [file.relative_to(run) for file in _run_files(run)]
        plan = replace(read_plan(run / PLAN), expect=self._plan.expect, python_path=self._python_path)
        plan = msgspec.json.decode(self._copier.sanitize_json(encode_plan(plan)), type=Plan)
        (folder / PLAN).write_bytes(encode_plan(plan))
        for name in names:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            with (folder / name).open("wb") as copy:
                copy.writelines(self._sanitized_lines(run / name, plan, folder))

    def _sanitized_lines(self, file: Path, plan: Plan, folder: Path) -> Iterator[bytes]:
        """Yield the content of a run's file for the folder.  A history gets a new header, and no truncated line."""
        with file.open("rb") as stream:
            if file.name == MESSAGES:  # its labels are text, which only their field's name tells
                messages = msgspec.json.decode(stream.read(), type=Messages)
                labelled = [
                    replace(message, label=self._copier.sanitize(message.label)) for message in messages.messages
                ]
                yield self._copier.sanitize_json(msgspec.json.encode(replace(messages, messages=labelled)), folder)
            elif file.suffix == ".json":
                yield self._copier.sanitize_json(stream.read(), folder)
            elif file.name == HISTORY:
                stream.readline()
                yield self._copier.sanitize_json(msgspec.json.encode(self._packed_header(file, plan)) + b"\n", folder)
                yield from (self._copier.sanitize_json(line, folder) for line in stream if line.endswith(b"}\n"))
            else:
                yield from (self._copier.sanitize(line.decode(errors="replace"), folder).encode() for line in stream)

    def _compose_name_variable(self) -> dict[str, str]:
        """Return the variable that pins the name of a simulated compose project, or nothing for other subjects.

        Compose names a project after its directory, and a built image after the project.  The packed copy is in another
        directory, but an exact replay needs the same images.
        """
        project = self._target.subject.compose_project
        if project is None or not has_virtual_time(self._target.backend):
            return {}
        return {"COMPOSE_PROJECT_NAME": project.name}

    def _packed_header(self, history: Path, plan: Plan) -> Header:
        """Return the header of the history, with the packed plan and subject file and with the programs' versions."""
        header = read_header(history)
        subject = header.subject
        if subject is not None and self._target.subject.file is not None:
            file = self._copier.packed_path(self._target.subject.file)
            subject = replace(subject, file=file, in_project=file)
        programs = list(map(with_version, header.programs or self._programs))
        # The checkers read from the header's plan what the run has asked, so the rest of that plan stays as stored.
        changed = msgspec.to_builtins({"expect": plan.expect, "python_path": plan.python_path})
        return replace(header, subject=subject, programs=programs, plan=header.plan | changed)


def _run_files(run: Path) -> list[Path]:
    """Return the history, verdict and logs of a run.  Raises BadInput if they are too large.

    The data directories of real nodes are not packed: they are large, and may contain anything.
    """
    named = [run / name for name in (HISTORY, VERDICT, MESSAGES, LOG)]
    files = [file for file in (*named, *sorted(run.glob(f"{NODES}/*/*.log"))) if file.is_file()]
    too_large = f"its history and logs have more than {RUN_BYTES_MAX >> 20} MiB; shrink it first"
    require(sum(file.stat().st_size for file in files) <= RUN_BYTES_MAX, str(run), "", too_large)
    return files


def _write_json(file: Path, value: object) -> None:
    file.write_bytes(msgspec.json.format(msgspec.json.encode(value), indent=1) + b"\n")
