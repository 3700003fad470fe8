"""Builds the Go program, and writes a subject file for each program here: correct, and with its bug."""

import argparse
import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent


class Program(NamedTuple):
    language: str
    workload: str
    bug: str
    consistency: str = ""

    @property
    def name(self) -> str:
        return f"{self.language}-{self.workload}"


PROGRAMS = (
    Program("go", "echo", "shared-variable"),
    Program("go", "unique-ids", "wall-clock"),
    Program("go", "broadcast", "no-retry"),
    Program("go", "g-set", "drops-peer"),
    Program("go", "g-counter", "blind-write"),
    Program("go", "pn-counter", "one-total"),
    Program("go", "lin-kv", "definite-timeout"),
    Program("go", "kafka", "resends"),
    Program("go", "txn-list-append", "cached-root"),
    Program("go", "txn-rw-register", "first-write-wins", consistency="read-committed"),
    Program("python", "echo", "ignores-sender"),
    Program("python", "unique-ids", "milliseconds"),
    Program("python", "broadcast", "clears-outbox"),
    Program("python", "g-set", "takes-larger"),
    Program("python", "g-counter", "ignores-conflict"),
    Program("python", "pn-counter", "counts-twice"),
    Program("python", "lin-kv", "sequential"),
    Program("python", "kafka", "stale-offset"),
    Program("python", "txn-list-append", "no-copy"),
    Program("python", "txn-rw-register", "keeps-reads"),
)


def build_go(directory: Path) -> None:
    output = directory.resolve() / "node"
    subprocess.run(["go", "build", "-buildvcs=false", "-o", output, "."], cwd=HERE / "go", check=True)


def write_subject(program: Program, directory: Path, *, planted: bool) -> Path:
    """Write the subject file into the directory, where `build_go` puts the Go program, and return its path."""
    if program.language == "go":
        command = ["./node", program.workload]
    else:
        script = HERE / "python" / f"{program.workload.replace('-', '_')}.py"
        # Without site-packages (-S) Python starts sooner. A cache of bytecode (-B) would make the first run differ.
        command = [sys.executable, "-S", "-B", str(script)]
    name = program.name
    if planted:
        command.append(program.bug)
        name += "-bug"
    keys = {"name": name, "maelstrom": command, "types": [program.workload]}
    if program.consistency:
        keys["consistency"] = program.consistency
    file = directory / f"{name}.toml"
    file.write_text("".join(f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in keys.items()))
    return file


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "directory", nargs="?", type=Path, default=HERE / "build", help="default: build, beside this file"
    )
    directory = parser.parse_args().directory
    directory.mkdir(parents=True, exist_ok=True)
    programs = list(PROGRAMS)
    if shutil.which("go"):
        build_go(directory)
    else:
        print("Go is not installed, so its programs are left out")
        programs = [program for program in programs if program.language != "go"]
    for program in programs:
        write_subject(program, directory, planted=False)
        write_subject(program, directory, planted=True)
    print(f"wrote {2 * len(programs)} subjects into {directory}")


if __name__ == "__main__":
    main()
