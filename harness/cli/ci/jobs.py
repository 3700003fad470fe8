"""Fills in the templates of the CI jobs, chooses their files, and finds what a written job lacks."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from harness.cli.ci.needs import Needs, needs_of, repository_root
from harness.plan.reading import read_text
from harness.project import Project
from harness.support.errors import BadInput
from harness.support.places import HARNESS

TEMPLATES = HARNESS / "templates" / "ci"
GITHUB = Path(".github/workflows")
GITLAB_PIPELINE = Path(".gitlab-ci.yml")
NAME = "knhk"
_VARIABLE = re.compile(r'(?m)^(?P<start> +(?P<name>[A-Z_]+): )(?P<value>"(?:[^"\\\n]|\\.)*")')
_PLACEHOLDER = re.compile(r"@([A-Z_]+)@")
_WHOLE_LINE = re.compile(r"(?m)^@([A-Z_]+)@\n")


class JobFile(NamedTuple):
    path: Path
    """From the root of the repository."""
    text: str


class Addition(NamedTuple):
    """A word that a variable of a written job lacks."""

    variable: str
    word: str


def job_files(root: Path, needs: Needs, source: str) -> list[JobFile]:
    """Return the files of the jobs, for each CI service that the repository uses.  `source` is the harness's."""
    name = _name_of_jobs(root, needs.project)
    files = []
    if not uses_gitlab(root) or (root / ".github").is_dir():
        files.append(JobFile(GITHUB / f"{name}.yml", github_text("commit", needs, source, name)))
        if needs.has_subject:
            files.append(JobFile(GITHUB / f"{name}-nightly.yml", github_text("nightly", needs, source, name)))
    if uses_gitlab(root):
        files.append(JobFile(Path(f".gitlab/{name}.yml"), gitlab_text(needs, source, name)))
    return files


def uses_gitlab(root: Path) -> bool:
    if (root / GITLAB_PIPELINE).exists():
        return True
    return (
        re.search(r"(?m)^\s*url\s*=\s*(\w+://)?([^/@\s]*@)?[\w.-]*gitlab", _text_of(root / ".git/config")) is not None
    )


def _name_of_jobs(root: Path, project: str) -> str:
    """The first project of a repository gets the plain name, and each further one also the name of its folder."""
    plain_files = (GITHUB / f"{NAME}.yml", GITHUB / f"{NAME}-nightly.yml", Path(f".gitlab/{NAME}.yml"))
    texts = filter(None, (_text_of(root / file) for file in plain_files))
    if all(_values_in(text).get("KNHK_PROJECT", ".") == project for text in texts):
        return NAME
    folder = re.sub(r"\W+", "-", project, flags=re.ASCII).strip("-")
    return f"{NAME}-{folder or 'root'}"


def github_text(job: str, needs: Needs, source: str, name: str = NAME) -> str:
    """Return the workflow for `job`, which is "commit" or "nightly"."""
    parts = {"VARIABLES": _template("variables.yml"), "SET_UP": _template("github-set-up.yml")}
    parts["SWEEP"] = _template("github-sweep.yml") if needs.is_simulated else ""
    # GitHub evaluates "${{" also inside quotes.
    values = {key: value.replace("${{", "${{ '${{' }}") for key, value in _values(needs, source, name).items()}
    return _filled_in(_template(f"github-{job}.yml"), parts, values)


def gitlab_text(needs: Needs, source: str, name: str = NAME) -> str:
    needs_engine = bool(needs.compose_files or needs.images)
    parts = {
        "VARIABLES": re.sub(r"(?m)^(?=.)", "  ", _template("variables.yml")),
        "MACHINE": _template("gitlab-shell.yml" if needs_engine else "gitlab-container.yml"),
        "SWEEP": "    - knhk sweep --runs 300 --until-caught\n" if needs.is_simulated else "",
        "NIGHTLY": _template("gitlab-nightly.yml") if needs.has_subject else "",
    }
    return _filled_in(_template("gitlab.yml"), parts, _values(needs, source, name))


def _values(needs: Needs, source: str, name: str) -> dict[str, str]:
    variables = {
        "KNHK_SOURCE": source,
        "KNHK_PROJECT": needs.project,
        "KNHK_STORE": needs.store,
        "NIGHTS": f"{needs.store}/nights",
    }
    for variable, words in _words(needs).items():
        variables[variable] = _separator(variable).join(words.values())
    quoted = {variable: json.dumps(value, ensure_ascii=False) for variable, value in variables.items()}
    return quoted | {"NAME": name, "PYTEST": shlex.join(["pytest", *needs.tests]), "PYTHON": needs.python_version}


def _words(needs: Needs) -> dict[str, dict[str, str]]:
    """Return the words of each variable that is a list.  A word's key is the name by which a job mentions it."""
    packages = {name if word.startswith(f"{name}==") else word: word for name, word in needs.packages.items()}
    return {
        "KNHK_PACKAGES": packages,
        "COMPOSE_FILE": {file: file for file in needs.compose_files},
        "KNHK_IMAGES": {image: image for image in needs.images},
        "KNHK_TOOLS": {"toxiproxy-server": "toxiproxy-server"} if needs.toxiproxy else {},
    }


def _separator(variable: str) -> str:
    return ":" if variable == "COMPOSE_FILE" else " "


def _filled_in(template: str, parts: dict[str, str], values: dict[str, str]) -> str:
    """The parts have placeholders, too.  The values are the user's text, and are not read again."""
    whole = _WHOLE_LINE.sub(lambda line: parts[line[1]], template)
    return _PLACEHOLDER.sub(lambda placeholder: values[placeholder[1]], whole)


def _template(name: str) -> str:
    return read_text(TEMPLATES / name)


def _text_of(file: Path) -> str:
    """Return "" for a file that is missing or no text."""
    with suppress(BadInput):
        return read_text(file)
    return ""


def _values_in(text: str) -> dict[str, str]:
    values: dict[str, str] = {}
    for line in _VARIABLE.finditer(text):
        with suppress(ValueError):
            values.setdefault(line["name"], json.loads(line["value"]))
    return values


def additions_for(text: str, needs: Needs) -> Iterator[Addition]:
    """Yield what the job `text` lacks.  If a step or a comment names a thing, the user provides it in another way."""
    present = _values_in(text)
    steps = _VARIABLE.sub("", text)  # the image `redis` is not the package `redis`
    for variable, words in _words(needs).items():
        for name, word in words.items():
            mention = re.compile(rf"(?<![\w./-]){re.escape(name)}(?![\w./-])", re.IGNORECASE)
            if variable in present and not mention.search(present[variable]) and not mention.search(steps):
                yield Addition(variable, word)


def with_additions(text: str, additions: list[Addition]) -> str:
    """Return the job with these words at the end of their variables.  All else stays as it is."""
    present = _values_in(text)

    def extended(line: re.Match[str]) -> str:
        variable = line["name"]
        words = [addition.word.replace("${{", "") for addition in additions if addition.variable == variable]
        if not words:
            return line[0]
        value = _separator(variable).join(filter(None, [present[variable], *words]))
        return line["start"] + json.dumps(value, ensure_ascii=False)

    return _VARIABLE.sub(extended, text)


def outdated_lines(project: Project) -> list[str]:
    """Return a line for the user if the jobs that `init` wrote lack something that the project now needs."""
    if project.root is None:
        return []
    root = repository_root(project.root)
    if not any((root / folder).is_dir() for folder in (GITHUB, ".gitlab")):
        return []
    needs = needs_of(project.absolute(), project.root)
    texts = (_text_of(root / file.path) for file in job_files(root, needs, source=""))
    words = dict.fromkeys(addition.word for text in texts for addition in additions_for(text, needs))
    if not words:
        return []
    return [f"note: the CI jobs lack {', '.join(words)}; `knhk init` in the project's folder adds that"]
