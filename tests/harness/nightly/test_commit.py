"""A nightly run names the commit of the user's project, and says if the tree had changes."""

import subprocess
from types import SimpleNamespace

import pytest

from harness.cli.in_runner import _commit_for_runner
from harness.nightly import commit
from harness.nightly.commit import Commit, commit_under_test
from harness.project import Project


def git(directory, *arguments):
    author = ["-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "commit.gpgsign=false"]
    return subprocess.check_output(["git", "-C", directory, *author, *arguments], text=True).strip()


def commit_all(directory):
    git(directory, "init", "-q")
    git(directory, "add", ".")
    git(directory, "commit", "-qm", "First")
    return git(directory, "rev-parse", "HEAD")


def commit_of(project):
    return commit_under_test(project, project.subject, project.store / "nights")


@pytest.fixture
def project(tmp_path):
    root = tmp_path / "mine"
    root.mkdir()
    (root / "subject.toml").write_text("")
    return Project(root=root, subject=root / "subject.toml", store=root / "store")


@pytest.mark.parametrize(
    ("written", "changed"),
    [("subject.toml", True), ("campaigns/new.toml", True), ("store/nights/x", False), ("a/__pycache__/b.pyc", False)],
)
def test_only_the_users_own_files_are_changes(project, written, changed):
    head = commit_all(project.root)
    (project.root / written).parent.mkdir(parents=True, exist_ok=True)
    (project.root / written).write_text("new")
    assert commit_of(project) == Commit(head, changed)
    assert ("uncommitted changes" in str(commit_of(project))) == changed


def test_a_project_outside_git_has_no_commit(project):
    assert commit_of(project) == Commit(problem="the project is not in a git checkout")


def test_a_project_before_its_first_commit_has_none(project):
    git(project.root, "init", "-q")
    git(project.root, "add", ".")
    assert commit_of(project) == Commit(problem="no file of the project is committed")


def test_the_checkout_around_an_untracked_project_lends_no_commit(project, tmp_path):
    (tmp_path / ".gitignore").write_text("mine")
    commit_all(tmp_path)
    assert commit_of(project) == Commit(problem="no file of the project is committed")


def test_an_installed_reference_mesh_has_no_commit(monkeypatch, tmp_path):
    monkeypatch.setattr(commit, "in_checkout", lambda: False)
    assert not commit_under_test(Project(), None, tmp_path).id


def test_the_runner_needs_no_git(project, monkeypatch):
    head = commit_all(project.root)
    environment = _commit_for_runner(SimpleNamespace(project=project, subject=None, nights=project.store))
    monkeypatch.setenv("PATH", "")
    assert commit_of(project) == Commit(problem="git is not installed")
    monkeypatch.setenv(commit.HANDED_OVER, environment[commit.HANDED_OVER])
    assert commit_of(project) == Commit(head)
