"""The part of `init` that prepares a project for Git, for its image builds and for CI."""

from __future__ import annotations

import os
import re
import shlex
import sys
from contextlib import suppress
from pathlib import Path

from harness.cli import init_files
from harness.cli.ci.jobs import GITLAB_PIPELINE, JobFile, additions_for, job_files, with_additions
from harness.cli.ci.needs import Needs, keys_of, needs_of, repository_root
from harness.cli.ci.packages import WHEEL_FOLDER, HarnessSource, harness_source, has_own_environment
from harness.pack.ignored import DockerIgnores
from harness.plan.reading import read_text
from harness.project import Project
from harness.subjects.compose.config import read_config
from harness.support.errors import BadInput
from harness.support.output import say


def prepare_jobs(directory: Path, project: Project) -> list[str]:
    """Write the CI jobs of the project in `directory`, and all that they need.  Return the steps left to the user.

    `project` has absolute paths.  Raises BadInput.
    """
    root = _as_seen_from_here(repository_root(directory), directory)
    if project.root is not None:
        _keep_folders(directory, project)
        _ignore_own_folders(directory, root, project)
    needs, source = needs_of(project, directory), harness_source(root.resolve())
    files = job_files(root, needs, source.requirement)
    new = [file for file in files if _write_or_extend(root, file, needs)]
    steps = [step for file in files if file.path.parts[0] == ".gitlab" for step in _include_in_pipeline(root, file)]
    if new:
        steps += _steps_for_new_jobs(needs, source, os.path.relpath(root / WHEEL_FOLDER, directory))
    return steps


def _as_seen_from_here(root: Path, directory: Path) -> Path:
    return directory if root == directory.resolve() else Path(os.path.relpath(root))


def _keep_folders(directory: Path, project: Project) -> None:
    """A job names these folders, and Git keeps no empty one."""
    for folder in (*project.folders, project.corpus):
        if not folder.is_dir() and folder.is_relative_to(directory.resolve()):
            init_files.create(directory, folder.relative_to(directory.resolve()) / ".gitkeep", b"")


def _ignore_own_folders(directory: Path, root: Path, project: Project) -> None:
    """Keep the runs and the virtual environment out of Git and of image builds.

    In a build context, each run would cause a new image.
    """
    folders = [project.store]
    if has_own_environment():
        folders.append(Path(sys.prefix).resolve())
    here = directory.resolve()
    # Without the first slash, Git would also ignore a package of that name anywhere in the project.
    patterns = [f"/{_pattern(folder, here)}/" for folder in folders if here in folder.parents]
    init_files.ignore(directory, Path(".gitignore"), [*patterns, "__pycache__/"])
    for rules in _build_contexts(project):
        file = rules.file or rules.context / ".dockerignore"
        seen = [folder for folder in folders if rules.context in folder.parents and not rules.ignores(folder)]
        if seen and file.is_relative_to(root.resolve()):
            init_files.ignore(
                root, file.relative_to(root.resolve()), [_pattern(folder, rules.context) for folder in seen]
            )


def _pattern(path: Path, base: Path) -> str:
    return re.sub(r"([*?\[\\])", r"\\\1", path.relative_to(base).as_posix())


def _build_contexts(project: Project) -> list[DockerIgnores]:
    files = keys_of(project.subject).compose_files(project.subject) if project.subject else []
    contexts = []
    with suppress(BadInput, OSError):  # `check-subject` says what is wrong
        services = read_config(files)["services"].values() if files else ()
        for build in (service["build"] for service in services if service.get("build", {}).get("context")):
            context = Path(build["context"]).resolve()
            contexts.append(DockerIgnores(context, context / build.get("dockerfile", "Dockerfile")))
    return contexts


def _write_or_extend(root: Path, file: JobFile, needs: Needs) -> bool:
    """Return whether the job is new."""
    path = root / file.path
    text = read_text(path) if path.is_file() else ""
    additions = list(additions_for(text, needs))
    if not additions:
        return init_files.create(root, file.path, file.text.encode())
    if init_files.replace(root, file.path, with_additions(text, additions).encode(errors="surrogateescape")):
        say(f"added {', '.join(addition.word for addition in additions)} to {path}")
    return False


def _include_in_pipeline(root: Path, file: JobFile) -> list[str]:
    """A pipeline may have its own `include`, and YAML allows a key only once.  So the user edits an existing one."""
    pipeline, name = root / GITLAB_PIPELINE, file.path.as_posix()
    if not os.path.lexists(pipeline):
        init_files.create(root, GITLAB_PIPELINE, f"include:\n  - local: {name}\n".encode())
    elif name not in read_text(pipeline):
        return [f"add `- local: {name}` below `include:` in {GITLAB_PIPELINE}"]
    return []


def _steps_for_new_jobs(needs: Needs, source: HarnessSource, wheel_folder: str) -> list[str]:
    steps = []
    if source.wheel_of is not None:
        command = shlex.join(["pip", "wheel", "--no-deps", "--wheel-dir", wheel_folder, str(source.wheel_of)])
        steps.append(f"give the jobs the harness, which is not on PyPI: {command}")
    elif not source.requirement:
        steps.append("fill in KNHK_SOURCE in the jobs: a git URL or a wheel of the harness (it is not on PyPI)")
    elif "://" in source.requirement:
        steps.append(f"make sure that the jobs can read {source.requirement}")
    if not has_own_environment():
        steps.append("list the Python packages that your system needs in KNHK_PACKAGES of the jobs")
    if needs.has_programs:
        steps.append(
            'if your nodes need programs beside Python, add the steps below "Install or build here" in the jobs'
        )
    return [*steps, "commit the new files"]
