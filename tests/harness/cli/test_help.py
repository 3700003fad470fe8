"""`knhk --help` lists each command in a group, and the developers' commands only in a checkout."""

import re

import pytest

from harness.cli.parser import build_parser, main


@pytest.mark.parametrize(("checkout", "hidden"), [(True, set()), (False, {"bench", "mutants"})])
def test_the_help_lists_each_command_once(checkout, hidden, monkeypatch, capsys):
    monkeypatch.setattr("harness.cli.arguments.in_checkout", lambda: checkout)
    assert main(["--help"]) == 0
    text = capsys.readouterr().out
    listed = re.findall(r"^  ([\w-]+)  +\w", text, re.M)
    assert sorted(listed) == sorted(build_parser()._commands.choices.keys() - hidden)
    assert listed[:3] == ["init", "check-subject", "sweep"] and not any(name in text for name in hidden)
    assert build_parser().parse_args(["bench", "relay"]).names == ["relay"]
