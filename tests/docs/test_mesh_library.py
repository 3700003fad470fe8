"""The programs of docs/guides/mesh-library.md, as they are written there."""

import re
import subprocess
import sys

import pytest

import knhk_mesh
from harness.backends.local.ports import free_ports
from knhk_mesh.crdt import TYPES
from tests.node_process import ROOT
from tests.waiting import PATIENCE_S

PAGE = (ROOT / "docs/guides/mesh-library.md").read_text()
REFERENCE = (ROOT / "docs/reference/mesh-api.md").read_text()
FILES = dict(re.findall(r"```(?:python|toml)\n# ([\w.]+)\n(.*?)```", PAGE, re.S))
CAMPAIGN = """
name = "short"
shows = "Embedded nodes converge after a partition and a kill."
cluster = { nodes = 3 }
load = { duration_s = 3 }
workloads = [{ type = "orset", rate = 10, removes = 0.3 }]
faults = [
    { fault = "cut", shape = "isolate-one", start_s = 0.5, duration_s = 1.5, required = true },
    { fault = "kill", pick = 1, start_s = 2.2, duration_s = 0.3, required = true },
]
"""


def python(folder, *arguments):
    done = subprocess.run(
        [sys.executable, *arguments], cwd=folder, capture_output=True, text=True, timeout=5 * PATIENCE_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


@pytest.mark.real_nodes
def test_the_first_program_prints_both_tags_and_has_them_after_a_restart(tmp_path):
    ports = dict(zip(["7001", "7002", "7003"], map(str, free_ports(3)), strict=True))
    program = re.sub(r"700\d", lambda port: ports[port[0]], FILES["tags.py"])
    assert python(tmp_path, "-c", program)[-1] == "['blue', 'green']"
    assert python(tmp_path, "-c", program) == ["['blue', 'green']"]


@pytest.mark.real_nodes
def test_the_voters_read_a_stable_write(tmp_path):
    ports = free_ports(4)
    program = FILES["orders.py"].replace("701{number}", f"{{{list(ports)}[number]}}").replace("7010", str(ports[0]))
    assert python(tmp_path, "-c", program) == ["[17]"]


def test_the_adapter_passes_a_campaign_in_the_simulator(tmp_path):
    for name in ("subject.toml", "adapter.py"):
        (tmp_path / name).write_text(FILES[name])
    (tmp_path / "short.toml").write_text(CAMPAIGN)
    assert "verdict: valid" in python(tmp_path, "-m", "harness", "run", "short.toml", "--subject", "subject.toml")


def test_the_page_names_all_that_is_public():
    methods = [name for name in vars(knhk_mesh.Mesh) if not name.startswith("_")]
    names = [*knhk_mesh.__all__, *methods, *knhk_mesh.Peer.__struct_fields__]
    assert [name for name in names if not re.search(rf"[`.]{name}[`(]", PAGE + REFERENCE)] == []


def test_the_page_has_each_type_with_its_actions():
    rows = re.findall(r"^\| `(\w+)` \| (`.*?`) \|(?:.*?\|){3}$", REFERENCE, re.M)
    listed = {name: set(re.findall(r"\w+", actions)) for name, actions in rows}
    assert listed == {name: set(kind.ACTIONS) for name, kind in TYPES.items()}
