"""The short commands start fast, because they import nothing that only a run needs."""

import subprocess
import sys

import pytest

SLOW = {
    *("asyncio", "numpy", "psutil", "rich", "faults", "knhk_mesh", "checkers.compose", "checkers.evidence"),
    *("harness.backends", "harness.search", "harness.subjects", "harness.run.execution"),
}
CODE = "import sys; from harness.cli.parser import main; code = main(); print(*sys.modules); sys.exit(code)"


@pytest.mark.parametrize(
    ("arguments", "said"),
    [("--version", "knhk "), ("--help", "usage: knhk"), ("check h.edn --model register", "h.edn: valid")],
)
def test_a_short_command_imports_no_slow_module(arguments, said, tmp_path):
    (tmp_path / "h.edn").write_text("{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value nil}\n")
    command = [sys.executable, "-c", CODE, *arguments.split()]
    output = subprocess.check_output(command, cwd=tmp_path, text=True, timeout=60)
    assert output.startswith(said)
    assert not SLOW & set(output.splitlines()[-1].split())
