"""The program Compose of this machine, as an oracle."""

import json
import shutil
import subprocess
from functools import cache
from pathlib import Path

import pytest

from harness.subjects.compose.config import STANDALONE, compose_program

SCHEMA_BYTES_MAX = 1 << 20


def compose(*words):
    done = subprocess.run([*compose_program(), *words], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    return done.stdout


def _file_of_program():
    if compose_program() == STANDALONE:
        return shutil.which(STANDALONE[0])
    if shutil.which("docker"):
        info = subprocess.run(["docker", "info", "-f", "{{json .ClientInfo.Plugins}}"], capture_output=True, timeout=60)
        for plugin in json.loads(info.stdout.strip() or "null") or ():
            if plugin["Name"] == "compose":
                return plugin["Path"]
    pytest.skip("Docker Compose is not installed")


@cache
def accepted_keys():
    """Return the paths of all keys in the schema by which Compose checks a file.  The program has it as plain text."""
    program = Path(_file_of_program()).read_bytes()
    begin = program.rindex(b"{", 0, program.index(b'"title": "Compose Specification"'))
    schema, _ = json.JSONDecoder().raw_decode(program[begin : begin + SCHEMA_BYTES_MAX].decode(errors="replace"))
    return set(_paths(schema, "", schema.get("$defs") or schema["definitions"]))


def _paths(node, prefix, definitions):
    if "$ref" in node:
        yield from _paths(definitions[node["$ref"].rpartition("/")[2]], prefix, definitions)
    if "items" in node:
        yield from _paths(node["items"], prefix, definitions)
    for form in (*node.get("oneOf", ()), *node.get("allOf", ())):
        yield from _paths(form, prefix, definitions)
    for named in node.get("patternProperties", {}).values():
        yield from _paths(named, f"{prefix}*.", definitions)
    for key, below in node.get("properties", {}).items():
        yield prefix + key
        yield from _paths(below, f"{prefix}{key}.", definitions)
