"""At the root of a repository, each command tests the user's subject, and never silently the reference mesh."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.support.errors import EXIT_BAD_INPUT, EXIT_INVALID, EXIT_VALID

NODE = """
from knhk.node import Answer

from root_settings import KEEPS


class Node:
    def __init__(self, config, records):
        self.values = set()

    def start(self, now):
        return []

    def submit(self, now, request):
        if request.action == "add" and KEEPS:
            self.values.add(request.value)
        return [Answer(request, None if request.action == "add" else list(self.values))]

    timer = receive = persisted = lambda self, *_: []
"""
CAMPAIGN = """
name = "calm"
shows = "No add is lost."
cluster.nodes = 1
load.duration_s = 0.3
workloads = [{ type = "gset", objects = 1, rate = 40 }]
"""


def write_project(folder, *, is_correct):
    files = {
        "pyproject.toml": '[tool.knhk]\nsubject = "subject.toml"\n',
        "subject.toml": f'name = "{Path(folder).name}"\npython = "root_node:Node"\ntypes = ["gset"]\n',
        "root_node.py": NODE,
        "root_settings.py": f"KEEPS = {is_correct}\n",
        "campaigns/calm.toml": CAMPAIGN,
    }
    Path(folder, "campaigns").mkdir(parents=True)
    for name, text in files.items():
        Path(folder, name).write_text(text)


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", sys.path.copy())
    yield
    for name in ("root_node", "root_settings"):
        sys.modules.pop(name, None)


def run_pytest(*arguments):
    environment = os.environ | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    command = [sys.executable, "-m", "pytest", "-p", "knhk_pytest", "-q", "-rA", "--knhk-seeds", "1", *arguments]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)


@pytest.mark.parametrize("command", ["run calm", "run services/shop/campaigns/calm.toml", "sweep calm --seeds 0"])
def test_a_command_at_the_root_tests_the_only_project(command, capsys):
    write_project("services/shop", is_correct=False)
    assert main(command.split()) == EXIT_INVALID
    assert "note: this is the project in services/shop" in capsys.readouterr().err
    assert main(["keep"]) == EXIT_VALID
    (kept,) = Path("services/shop/corpus").iterdir()
    assert main(["replay", str(kept)]) == EXIT_INVALID
    assert list(Path().iterdir()) == [Path("services")]


def test_a_command_names_several_projects_and_chooses_none(capsys):
    write_project("shop", is_correct=False)
    write_project("bank", is_correct=True)
    for command in ("sweep", "run baseline", "sweep shop/campaigns/calm.toml bank/campaigns/calm.toml"):
        assert main(command.split()) == EXIT_BAD_INPUT
        error = capsys.readouterr().err
        assert "shop" in error and "bank" in error
    assert main(["run", "bank/campaigns/calm.toml"]) == EXIT_VALID


def test_a_campaign_outside_the_projects_says_that_it_tests_the_mesh(capsys):
    write_project("shop", is_correct=False)
    Path("calm.toml").write_text(CAMPAIGN)
    assert main(["run", "calm.toml"]) == EXIT_VALID
    assert "this is the reference mesh" in capsys.readouterr().err


@pytest.mark.usefixtures("without_shrinking")
def test_a_known_bug_outside_its_project_is_not_tried_on_the_mesh(capsys):
    write_project("shop", is_correct=False)
    assert (main(["run", "calm"]), main(["keep"])) == (EXIT_INVALID, EXIT_VALID)
    Path("shop/pyproject.toml").unlink()
    assert main(["replay", str(next(Path("shop/corpus").iterdir()))]) == EXIT_BAD_INPUT


@pytest.mark.parametrize("outer", [None, False])
def test_one_pytest_session_tests_each_project_with_its_own_modules(outer):
    if outer is not None:
        write_project(".", is_correct=outer)
        Path("subject.toml").write_text(Path("subject.toml").read_text().replace('""', '"outer"'))
    projects = {"b": False, "x": True}
    for folder, is_correct in projects.items():
        write_project(folder, is_correct=is_correct)
    done = run_pytest()
    results = {f"{folder}/": is_correct for folder, is_correct in projects.items()}
    for folder, is_correct in (results | ({} if outer is None else {"": outer})).items():
        assert f"{'PASSED' if is_correct else 'FAILED'} {folder}campaigns/calm.toml" in done.stdout, done.stdout
    assert "the project in b:\nresult: 1 of 1 run failed" in done.stdout
    assert Path("b/store/calm").is_dir()
