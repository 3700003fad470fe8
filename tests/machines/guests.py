"""Builds guests with other kernels and processors, and makes the runs of guest_checks.py on each.

Machines that have the same files must give the same traces.  The first of them shows that by a replay, and the others
are compared with the first.
"""

import argparse
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
PROJECT = HERE.parents[1]
sys.path.insert(0, str(HERE.parent / "harness/subjects/images"))

import archives  # noqa: E402
from guest_checks import CHECKS  # noqa: E402

CACHE = Path(os.environ.setdefault("GUESTS", "/var/tmp/knhk-guests"))
STORE = PROJECT / "store/machines"
EXAMPLES = ("async-set", "etcd", "maelstrom", "postgres", "sentinel")
TOOLS = ("qemu-system-x86_64", "qemu-system-aarch64", "aarch64-linux-gnu-gcc", "depmod", "cpio", "go", "python3.11")
BUILD_LIMIT_S, CHECK_LIMIT_S, RUN_LIMIT_S = 1800, 1800, 9000
ON_EACH_KERNEL = ("asyncio", "go-broadcast", "python-broadcast", "etcd", "sentinel", "postgres", "image", "local")


class Machine(NamedTuple):
    """Without a `suite`, the guest's files run on this machine's kernel."""

    arch: str
    checks: tuple[str, ...]
    suite: str | None = None
    flavour: str = ""
    same_traces_as: str | None = None


MACHINES = {
    "this-kernel": Machine("amd64", tuple(CHECKS)),
    "linux-6.1": Machine("amd64", ON_EACH_KERNEL, "bookworm", "cloud-amd64", same_traces_as="this-kernel"),
    "linux-6.12": Machine("amd64", ON_EACH_KERNEL, "trixie", "cloud-amd64", same_traces_as="this-kernel"),
    "arm64": Machine("arm64", tuple(CHECKS), "trixie", "cloud-arm64"),
    "arm64-16k-pages": Machine("arm64", ("go-broadcast", "sentinel"), "trixie", "arm64-16k"),
}


@contextmanager
def started(*command, **options):
    """On any exit, the command and its children are asked to end."""
    with subprocess.Popen(command, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)


def build(*command, **options):
    with started("timeout", "--foreground", str(BUILD_LIMIT_S), *command, **options) as process:
        if process.wait():
            sys.exit(f"guests: this has failed: {' '.join(map(str, command))}")


def build_wheel(scratch):
    """The build runs in a copy, because setuptools would take files of earlier builds."""
    copy = shutil.copytree(PROJECT, scratch / "project", ignore=_not_packed)
    build(sys.executable, "-m", "pip", "wheel", "--quiet", "--quiet", "--no-deps", "--wheel-dir", scratch, copy)
    return next(scratch.glob("*.whl"))


def _not_packed(directory, names):
    if Path(directory) != PROJECT:
        return ["__pycache__"]
    return [name for name in names if name.startswith(".") or name in ("build", "store", "tests", "docs")]


def prepare_job(job, arch):
    """Make the folder in which the checks run."""
    for name in EXAMPLES:
        left_over = shutil.ignore_patterns("build", "store", "__pycache__")
        shutil.copytree(PROJECT / "docs/examples" / name, job / name, ignore=left_over)
    shutil.copy(HERE / "guest_checks.py", job)
    environment = os.environ | {"GOARCH": arch, "CGO_ENABLED": "0"}
    build("go", "build", "-buildvcs=false", "-o", "../build/node", cwd=job / "maelstrom/go", env=environment)
    (job / "etcd.tar").write_bytes(image_of_etcd(arch))


def image_of_etcd(arch):
    """Without ld.so.cache, the search for the C library would depend on the model of the processor."""
    tree = CACHE / arch / "tree"
    patterns = ("bin/etcd", "etc/ld.so.cache", "lib/*/libc.so.6")
    files = {str(file.relative_to(tree)): file for pattern in patterns for file in tree.glob(pattern)}
    files |= {f"lib/{loader.name}": loader for loader in tree.glob("lib/*/ld-linux*")}
    entries = [archives.file(name, file.read_bytes(), mode=0o755) for name, file in files.items()]
    layer = archives.tar(*entries, archives.link("lib64", "lib"))
    image = archives.image(layer, architecture=arch, config={"Env": ["PATH=/bin"], "User": "1001:1001"})
    return archives.as_tar(archives.saved({"knhk-example-etcd:latest": image}))


def results_on(machine, checks, job, *, repeats):
    """Yield the result of each check, also if the guest ends before it."""
    kernel = f"{machine.suite}-{machine.flavour}" if machine.suite else "host"
    words = ["python", "guest_checks.py", *checks]
    if repeats:
        words.append("--repeat")
    limit_s = min(CHECK_LIMIT_S * len(checks), RUN_LIMIT_S)
    options = {"cwd": job, "env": os.environ | {"LIMIT": str(limit_s)}, "stdout": subprocess.PIPE, "errors": "replace"}
    missing = list(checks)
    with started(HERE / "guest", "run", machine.arch, kernel, " ".join(words), **options) as guest:
        for line in guest.stdout:
            if line.startswith('{"check"'):
                missing.pop(0)
                yield json.loads(line)
            else:
                print(f"         {line}", end="")
        guest.wait()
    for check in missing:
        yield {"check": check, "problem": f"the guest has ended first; its limit is {limit_s} s", "trace": None}


def try_machine(name, checks, job, traces):
    """Return the number of failures.  `traces` gets the trace hash of each check, by machine."""
    machine = MACHINES[name]
    expected = traces.get(machine.same_traces_as, {})
    traces[name] = {}
    failures, since = 0, time.monotonic()
    for result in results_on(machine, checks, job, repeats=not expected):
        check, problem, trace = result["check"], result["problem"], result["trace"]
        traces[name][check] = trace
        if not problem and trace != expected.get(check, trace):
            problem = f"the trace is not that on {machine.same_traces_as}"
        if problem:
            failures += 1
        word, seconds = "FAILS" if problem else "holds", time.monotonic() - since
        print(f"{word:8} {name:16} {check:24} {seconds:4.0f} s  {(trace or '')[:16]}  {problem or ''}".rstrip())
        since = time.monotonic()
    if (job / "store").exists():
        shutil.rmtree(STORE / name, ignore_errors=True)
        shutil.move(job / "store", STORE / name)
    return failures


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("machines", nargs="*", help=f"default: all of {', '.join(MACHINES)}")
    parser.add_argument("--checks", nargs="+", choices=CHECKS, metavar="CHECK", help="in place of each machine's list")
    options = parser.parse_args()
    if unknown := set(options.machines) - MACHINES.keys():
        parser.error(f"{min(unknown)} is none of {', '.join(MACHINES)}")
    return options


def main():
    options = parse_arguments()
    missing = [tool for tool in TOOLS if not shutil.which(tool)]
    if missing or os.geteuid():
        sys.exit(f"guests: needs {', '.join(missing) or 'root'}; as root on Debian 12, `.ci/run machines` installs all")
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    sys.stdout.reconfigure(line_buffering=True)
    STORE.mkdir(parents=True, exist_ok=True)
    failures, traces = 0, {}
    with tempfile.TemporaryDirectory() as scratch:
        print("building the wheel")
        wheel = build_wheel(Path(scratch))
        for name in options.machines or MACHINES:
            machine = MACHINES[name]
            print(f"building and starting {name}")
            job = Path(scratch, machine.arch)
            if not job.exists():
                build(HERE / "guest", "files", machine.arch, wheel)
                prepare_job(job, machine.arch)
            if machine.suite:
                build(HERE / "guest", "kernel", machine.arch, machine.suite, machine.flavour)
            failures += try_machine(name, options.checks or machine.checks, job, traces)
    print(f"failed checks: {failures}; the runs are in {STORE}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
