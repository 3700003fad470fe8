"""Each kind of subject prints secrets from each source in many forms, and no command passes one on."""

import json
import os
import shutil
import subprocess
import sys
from base64 import b64encode
from pathlib import Path
from random import Random

import pytest

from harness.backends.docker.engine import problem_here
from harness.cli.parser import main
from harness.support.places import ROOT
from tests.compose.test_compose import no_compose
from tests.harness.lockstep.odd_subject import needs_virtual_time
from tests.harness.namespaces.servers_here import needs_namespaces

PYTHON = json.dumps(sys.executable)
OPTIONS = 'options = { password = "OF_OPTIONS" }\n'
SUBJECTS = {
    "class": 'python = "of_class:Node"',
    "asyncio": OPTIONS + 'adapter = "of_asyncio.py"',
    "server": OPTIONS + 'adapter = "of_server.py"',
    "maelstrom": f'maelstrom = [{PYTHON}, "-S", "of_maelstrom.py"]',
    "command": f'command = [{PYTHON}, "of_command.py", "{{config}}"]\ntransports = ["tcp"]',
    "compose": 'compose = "compose.yaml"\nadapter = "of_server.py"\n[roles.app]',
}
CAMPAIGN = """
name = "once"
shows = "A restart loses nothing."
cluster = { nodes = 2, deadline_s = 1 }
load = { duration_s = 1 }
workloads = [{ type = "gset", rate = 10 }]
faults = [{ fault = "kill", nodes = [0], start_s = 0.6, duration_s = 0.1, required = false }]
"""
RUN = "store/once/latest"
needs_compose = pytest.mark.containers(problem=no_compose() or problem_here(("knhk-example-python",)))


def draw_secrets(seed):
    """Each has a random part, by which the test recognizes it, between signs that encodings change."""
    random = Random(seed)
    sources = ("A", "URL", "DOT_ENV", "OF_OPTIONS", "OF_SERVICE", "OF_FILE")
    return {source: f"x{random.choice('!&+~')}Zq{random.randbytes(random.randint(5, 9)).hex()}" for source in sources}


def plant(folder, kind, secrets):
    """Write the project, and return the variables of its CI job."""
    shutil.copytree(Path(__file__).with_name("project"), folder)
    shutil.copy(ROOT / "docs/examples/naive-gset/naive_gset.py", folder)
    (folder / "settings").mkdir()
    type_name = "g-set" if kind == "maelstrom" else "gset"
    campaign = CAMPAIGN
    if kind == "command":
        campaign = campaign.replace("nodes = 2,", 'nodes = 2, transports = ["tcp"],')
    subject = f'name = "shop"\ntypes = ["{type_name}"]\n{SUBJECTS[kind]}\n'
    files = {
        "pyproject.toml": '[tool.knhk]\nsubject = "subject.toml"\n',
        "subject.toml": subject.replace("OF_OPTIONS", secrets["OF_OPTIONS"]),
        "once.toml": campaign.partition("faults")[0] if kind == "maelstrom" else campaign,
        ".env": f"SHOP_B={secrets['DOT_ENV']}\n",
    }
    if kind == "compose":
        files["settings/of-service"] = f"SHOP_OF_SERVICE={secrets['OF_SERVICE']}\n"
        files["settings/shop"] = secrets["OF_FILE"]
    for name, text in files.items():
        (folder / name).write_text(text)
    return {"SHOP_A": secrets["A"], "SHOP_URL": f"postgres://shop:{secrets['URL']}@db/shop"}


def traces_of(secret):
    """What any form of the secret has, even if a few characters are cut off."""
    core = secret[2:].encode()
    return [core[:10], core[-8:], core[:8].hex().encode(), *(b64encode(core[skip : skip + 9]) for skip in range(3))]


def commands_for(backend):
    on = f"--backend {backend}"
    yield f"knhk run once.toml {on} --verbose"
    yield from (f"knhk show {RUN}", f"knhk export {RUN}", f"knhk check {RUN}", "knhk report", "knhk list")
    yield f"knhk pack {RUN} packed --allow subject/naive_gset.py"
    if backend == "sim":
        yield from (f"knhk replay {RUN} --at 0.5s", f"knhk replay {RUN} --json", f"knhk shrink {RUN} --for 1s")
        yield from (f"knhk sweep once.toml {on} --runs 2 --junit junit.xml", f"knhk keep {RUN}")
        yield f"pytest once.toml --knhk-backend {backend} --knhk-seeds 1 --junitxml pytest.xml"
        yield f"knhk nightly {on} --for 2s"
    yield f"knhk check-subject {on}"


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("kind", "backend"),
    [
        ("class", "sim"),
        ("asyncio", "sim"),
        *(pytest.param(kind, "sim", marks=needs_virtual_time) for kind in ("server", "maelstrom", "command")),
        *(pytest.param(kind, "local", marks=needs_namespaces) for kind in SUBJECTS if kind != "compose"),
        *(pytest.param("compose", backend, marks=needs_compose) for backend in ("sim", "docker")),
    ],
)
def test_no_command_passes_a_secret_on(kind, backend, tmp_path):
    folder, secrets = tmp_path / "shop", draw_secrets(f"{kind} {backend}")
    variables = plant(folder, kind, secrets)
    own_files = set(folder.rglob("*"))
    outputs = {}
    for command in commands_for(backend):
        program, *words = command.split()
        line = [sys.executable, "-m", {"knhk": "harness"}.get(program, program), *words]
        done = subprocess.run(line, cwd=folder, env=os.environ | variables, capture_output=True, timeout=600)
        outputs[command] = done.stdout + done.stderr
        assert done.returncode in ((1,) if words[0] == "run" else (0, 1, 2, 64)), outputs[command].decode()
    written = {str(file): file.read_bytes() for file in set(folder.rglob("*")) - own_files if file.is_file()}

    assert b"${SHOP_" in (folder / RUN / "history.jsonl").read_bytes(), outputs
    assert (folder / "packed/README.md").exists(), [output for line, output in outputs.items() if "pack" in line]
    leaks = [
        (source, place)
        for place, content in (outputs | written).items()
        for source, secret in secrets.items()
        if any(trace in content for trace in traces_of(secret))
    ]
    assert leaks == []


def run_with(variables, folder, monkeypatch):
    monkeypatch.chdir(folder)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert main(["run", "once.toml", "--seed", "1"]) == 1
    _, *events = (folder / RUN / "history.jsonl").read_text().splitlines()
    return events, json.loads((folder / RUN / "verdict.json").read_text())


def anomalies_of(verdict):
    return [
        (found["name"], found["data"].get("cause")) for result in verdict["results"] for found in result["anomalies"]
    ]


@pytest.mark.usefixtures("without_shrinking")
def test_a_run_does_not_depend_on_the_values_of_its_secrets(tmp_path, monkeypatch):
    runs = []
    for seed in (1, 2):
        secrets = draw_secrets(seed)
        runs.append(run_with(plant(tmp_path / str(seed), "asyncio", secrets), tmp_path / str(seed), monkeypatch))
        files = [file for file in (tmp_path / str(seed) / "store").rglob("*") if file.is_file()]
        assert not [file for file in files for secret in secrets.values() if secret[2:].encode() in file.read_bytes()]
    assert anomalies_of(runs[0][1]) == anomalies_of(runs[1][1])
    assert len(runs[0][0]) == len(runs[1][0])

    words = ("RuntimeError", "of_asyncio", "connection", "time-out", "started", "durability", "settings", "WARNING")
    _, verdict = run_with({f"WORD_{word}": word for word in words}, tmp_path / "2", monkeypatch)
    assert anomalies_of(verdict) == anomalies_of(runs[1][1])
