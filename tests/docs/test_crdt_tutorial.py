"""The tutorial and the guide for a CRDT lead from a failure to a green job."""

import runpy

import pytest

from harness.cli.init import init
from knhk import LawBroken
from tests.docs import test_tutorial
from tests.docs.ci_machines import GitHub, commit, install
from tests.docs.test_examples import DOCS, blocks

follow = test_tutorial.follow
GUIDE = "guides/crdt-laws.md"
SHORT_SEARCH = "max_examples=3, derandomize=True"


def test_the_tutorial(follow):
    page = (DOCS / "tutorials/crdt.md").read_text()
    assert follow(page.replace("laws(Text)", f"laws(Text, {SHORT_SEARCH})")) == [1, 1, 0]


def python_block(beginning: str) -> str:
    (block,) = [text for text in blocks(GUIDE, "python") if text.startswith(beginning)]
    return block


@pytest.fixture
def project(tmp_path):
    """The guide's test of a map, which fails."""
    (tmp_path / "project").mkdir()
    (tmp_path / "project/test_map.py").write_text(python_block("# test_map.py"))
    return tmp_path / "project"


def test_the_script_of_the_guide_repeats_its_failure(project):
    names = runpy.run_path(str(project / "test_map.py"))
    message, *script = blocks(GUIDE, "text")[0].removeprefix("LawBroken: ").rstrip().split("\n    ")
    with pytest.raises(LawBroken, match="with the same updates") as broken:
        exec("\n".join(script), names)
    assert sorted(str(broken.value).splitlines()[0]) == sorted(message)  # pycrdt lists the keys in any order


def test_the_job_of_the_guide_is_green_with_the_known_bug(project, tmp_path):
    *first_lines, _last_line = (project / "test_map.py").read_text().splitlines(keepends=True)
    around_the_bug = python_block("class CausalMap").replace("laws(CausalMap,", f"laws(CausalMap, {SHORT_SEARCH},")
    (project / "test_map.py").write_text("".join(first_lines) + around_the_bug)
    (project / "test_known_bugs.py").write_text(python_block("# test_known_bugs.py"))
    assert init(project) == 0
    assert not (project / "subject.toml").exists()
    commit(project)
    job = GitHub(project, install(tmp_path / "installed")).commit_job()
    assert job.passed and "1 passed, 1 xfailed" in job.log, job.log
