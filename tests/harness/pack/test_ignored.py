"""Ignored files stay in the project.  Git itself says which files it ignores."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.pack.build_context import Build
from harness.pack.ignored import GitIgnores
from harness.pack.privacy import Privacy
from harness.support.errors import BadInput


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_bytes(text if isinstance(text, bytes) else text.encode())


def taken(root, is_wanted=lambda path: True, included=()):
    privacy = Privacy(root, [root / name for name in included], lambda path: path.is_relative_to(root))
    return {file.relative_to(root).as_posix() for file in privacy.files_below(root, is_wanted)}


RULES = {
    ".gitignore": "*.log\n/top.txt\nproject/from-above\nprivate/\n!private/back.txt\n!logs/\n",
    "project/.gitignore": "\ufeffkubeconfig\r\ndata/*\r\n!data/keep\r\n\\#draft\r\n**/deep/*.csv  \r\n",
    "project/sub/.gitignore": "!wanted.log\n/here\n",
}
NAMES = (
    "a.log top.txt from-above private/back.txt logs/x.log logs/x.txt kubeconfig sub/kubeconfig data/a data/keep #draft "
    "a/deep/x.csv a/deep/b/x.csv sub/wanted.log sub/here sub/b/here excluded sub/private Kubeconfig"
)


needs_git = pytest.mark.skipif(shutil.which("git") is None, reason="needs git")


@pytest.fixture(autouse=True)
def home(tmp_path_factory, monkeypatch):
    """Hide the Git settings of whoever runs the tests."""
    for name in [name for name in os.environ if name.startswith(("GIT_", "XDG_CONFIG"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path_factory.mktemp("home")))
    return Path.home()


def git(directory, *words):
    command = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "core.quotePath=false", *words]
    return subprocess.run(command, cwd=directory, capture_output=True, encoding="utf-8").stdout


@needs_git
@pytest.mark.parametrize("checkout", ["main", "worktree"])
def test_the_same_files_are_ignored_as_in_git(tmp_path, checkout):
    git(tmp_path, "init", "main")
    git(tmp_path / "main", "commit", "--allow-empty", "--message", "first")
    git(tmp_path / "main", "worktree", "add", "../worktree")
    write(tmp_path, {"main/.git/info/exclude": "excluded\n", ".gitignore": "*\n"})
    project = tmp_path / checkout / "project"
    write(project.parent, RULES)
    write(project, dict.fromkeys(NAMES.split(), ""))
    ignores = GitIgnores(project)
    ours = [name for name in NAMES.split() if ignores.ignored_by(project / name)]
    assert ours == git(project, "check-ignore", *NAMES.split()).split()
    assert "excluded" in ours and "sub/wanted.log" not in ours


@needs_git
@pytest.mark.parametrize(
    "settings",
    [
        {".config/git/ignore": "private"},
        {
            ".gitconfig": '[core]\n\texcludesFile = "~/my rules" ; mine',
            "my rules": "private",
            ".config/git/ignore": "*",
        },
    ],
)
def test_the_users_own_exclude_file_applies(tmp_path, home, settings):
    git(tmp_path, "init")
    write(home, settings)
    write(tmp_path, {"private": "", "public": ""})
    assert git(tmp_path, "check-ignore", "private", "public").split() == ["private"]
    assert taken(tmp_path) == {"public"}


def test_a_project_without_a_repository_has_only_its_own_rules(tmp_path):
    rules = {".gitignore": "*\n", "project/.gitignore": ".*\nprivate\n"}
    write(tmp_path, {**rules, "project/private/a": "", "project/private/b": "", "project/public": ""})
    assert taken(tmp_path / "project") == {"public"}
    assert taken(tmp_path / "project", included=["private/a"]) == {"public", "private/a"}
    assert taken(tmp_path / "project", included=["private"]) == {"public", "private/a", "private/b"}


def test_rules_that_nothing_can_read_are_an_error(tmp_path, home, monkeypatch):
    write(tmp_path, {"public": ""})
    with monkeypatch.context() as without_git:
        without_git.setenv("PATH", str(home))
        assert taken(tmp_path) == {"public"}
        write(tmp_path, {".gitignore": "private"})
        with pytest.raises(BadInput, match="install git"):
            taken(tmp_path)
    write(tmp_path, {".gitignore": "private".encode("utf-16")})
    with pytest.raises(BadInput, match="save the file as UTF-8"):
        taken(tmp_path)


@needs_git
def test_an_inner_repository_obeys_its_own_rules_and_the_outer_ones(tmp_path):
    git(tmp_path, "init")
    git(tmp_path, "init", "inner")
    rules = {".gitignore": ".*\n*.log", "inner/.git/info/exclude": "private"}
    write(tmp_path, rules | dict.fromkeys(("inner/a.log", "inner/private", "inner/:odd name", "private"), ""))
    assert taken(tmp_path) == {"inner/:odd name", "private"}


def test_a_link_does_not_bring_a_private_file(tmp_path):
    write(tmp_path, {"outside": "", "project/.gitignore": ".*\nprivate\n", "project/private": "", "project/public": ""})
    for target in ("../outside", "private", "public"):
        (tmp_path / "project" / f"to-{Path(target).name}").symlink_to(target)
    assert taken(tmp_path / "project") == {"public", "to-public"}


CONTEXT = "a.py b.csv src/a.py src/b.csv src/deep/secrets/key secrets/key secrets/public"


@pytest.mark.parametrize(
    ("dockerfile", "rules", "expected"),
    [
        (
            "COPY . .",
            {".dockerignore": "*.csv\n**/secrets\n!/secrets/public"},
            "a.py src/a.py src/b.csv secrets/public",
        ),
        ("COPY . .", {".dockerignore": "# all\r\n*\r\n!**/*.py \r\n"}, "a.py src/a.py"),
        ("COPY . .", {".dockerignore": "src", "Dockerfile.dockerignore": "*\n!src/b.csv"}, "src/b.csv"),
        ("COPY --chown=1 a.py \\\n# a comment\n  ./src/*.csv /app/", {}, "a.py src/b.csv"),
        ('copy ["src/deep/", "/app"]\nCOPY --from=first a.py /', {}, "src/deep/secrets/key"),
        ("ADD src/${NAME}.py /", {".dockerignore": "src/deep"}, "src/a.py src/b.csv"),
        ("RUN --mount=type=bind,source=a.py,target=/a --mount=type=cache,target=/b make", {}, "a.py"),
        ("RUN true", {}, ""),
    ],
)
def test_a_build_gives_only_what_it_copies(tmp_path, dockerfile, rules, expected):
    write(tmp_path, {"Dockerfile": f"FROM scratch\n{dockerfile}\n", **rules, **dict.fromkeys(CONTEXT.split(), "")})
    assert taken(tmp_path, Build({"context": str(tmp_path)}).reads) - {"Dockerfile", *rules} == set(expected.split())
