import sys
from pathlib import Path

import pytest
import yaml

from harness.cli.parser import main
from harness.support import pythons


@pytest.mark.parametrize(("newest", "warnings"), [(sys.version_info[:2], 0), ((3, 10), 1)])
def test_a_command_warns_once_on_an_untested_python(monkeypatch, capsys, newest, warnings):
    monkeypatch.setattr(pythons, "NEWEST_TESTED", newest)
    assert main(["completion", "bash"]) == 0
    assert capsys.readouterr().err.count("is not tested on Python") == warnings


def test_the_workflow_tests_the_newest_python_that_we_call_tested():
    workflow = yaml.safe_load((Path(__file__).parents[3] / ".github/workflows/ci.yml").read_text())
    versions = workflow["jobs"]["without-root"]["strategy"]["matrix"]["python"]
    assert versions[-1] == "{}.{}".format(*pythons.NEWEST_TESTED)
