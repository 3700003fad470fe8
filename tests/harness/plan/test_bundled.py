"""A campaign can be named as a file, or by its name alone."""

from pathlib import Path

import pytest

from harness.cli.parser import main
from harness.plan.bundled import CAMPAIGNS, bundled, campaign_file, large
from harness.support.errors import EXIT_BAD_INPUT, EXIT_VALID, BadInput


def test_every_file_has_a_name_of_its_own():
    assert sorted((bundled() | large()).values()) == sorted(CAMPAIGNS.rglob("*.toml"))


@pytest.mark.parametrize("named", ["mine.toml", "there/halves", "gone.toml"])
def test_a_path_stays_as_it_is(named):
    assert campaign_file(Path(named)) == Path(named)


def test_a_file_comes_before_a_bundled_campaign_and_a_directory_does_not(tmp_path, monkeypatch):
    """The store has a directory for each campaign that was run."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "halves").mkdir()
    assert campaign_file(Path("halves")) == bundled()["halves"]
    (tmp_path / "kills").write_text("")
    assert campaign_file(Path("kills")) == Path("kills")


def test_a_name_that_is_not_there_is_told_with_the_nearest():
    with pytest.raises(BadInput, match=r"^halfs: is no file, and no campaign has that name; did you mean halves\?$"):
        campaign_file(Path("halfs"))


@pytest.mark.parametrize("command", [["run"], ["sweep"], ["campaigns", "--real"]])
def test_every_command_refuses_such_a_name_in_one_line(command, capsys):
    assert main([*command, "halfs"]) == EXIT_BAD_INPUT
    output = capsys.readouterr()
    assert output.err.startswith("halfs: is no file") and output.err.count("\n") == 1 and not output.out


def test_a_sweep_takes_a_name(capsys):
    assert main(["sweep", "halves", "--seeds", "0"]) == EXIT_VALID
    assert "halves: 1 seeds, 0 not as expected" in capsys.readouterr().out
