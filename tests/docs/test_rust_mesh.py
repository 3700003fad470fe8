"""The example rust-mesh is correct, and each defect in the table of its page shows as that table says.

The build takes long, so these tests run at night.  tests/harness/spec_mesh has a small node for each change.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.cli.parser import main
from tests.faults.relays import needs_toxiproxy
from tests.waiting import PATIENCE_S

pytestmark = [pytest.mark.nightly, pytest.mark.real_nodes]

EXAMPLE = Path(__file__).parents[2] / "docs" / "examples" / "rust-mesh"
DEFECTS = re.findall(r"^\| `(\w+)` \|.*\| `([\w-]+)` \| `([\w-]+)` \|$", (EXAMPLE / "README.md").read_text(), re.M)
BUILD_PATIENCE_S = 10 * PATIENCE_S


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    """Builds in the example's own `target/`, which git ignores, so that all workers of pytest share one build."""
    if not shutil.which("cargo"):
        pytest.skip("Rust and cargo are not installed")
    copy = tmp_path_factory.mktemp("build") / "rust-mesh"
    shutil.copytree(EXAMPLE, copy, ignore=shutil.ignore_patterns("target", "store"))
    environment = {"CARGO_TARGET_DIR": str(EXAMPLE / "target")} | dict(os.environ)
    subprocess.run([copy / "build"], env=environment, check=True, timeout=BUILD_PATIENCE_S)
    return copy / "rust-mesh"


@pytest.fixture
def subject_with(program, tmp_path, monkeypatch):
    def subject_with(defect=None):
        text = (EXAMPLE / "subject.toml").read_text()
        shutil.copy(program, tmp_path)
        (tmp_path / "subject.toml").write_text(text.replace('}"]', f'}}", "{defect}"]') if defect else text)
        return "subject.toml"

    monkeypatch.chdir(tmp_path)
    return subject_with


@needs_toxiproxy
def test_the_node_keeps_the_contract(subject_with, capsys):
    assert main(["check-subject", subject_with()]) == 0, capsys.readouterr().out


@pytest.mark.parametrize("transport", ["quic", pytest.param("tcp", marks=needs_toxiproxy)])
def test_the_node_passes_the_acceptance_test(subject_with, transport, capsys):
    status = main(["run", "acceptance", "--subject", subject_with(), "--transport", transport])
    output = capsys.readouterr().out
    assert status == 0 or (status == 2 and "no idle CPU" in output), output


@pytest.mark.parametrize(("defect", "anomaly", "campaign"), DEFECTS)
@pytest.mark.usefixtures("without_shrinking", "without_excuses")
def test_a_defect_shows_as_the_page_says(subject_with, defect, anomaly, campaign, capsys):
    status = main(["run", campaign, "--subject", subject_with(defect)])
    output = capsys.readouterr().out
    assert status == 1 and f"{anomaly}: " in output, output
