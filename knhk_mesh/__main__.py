"""`python -m knhk_mesh`: run a node, or create its files.

    python -m knhk_mesh run --config node.toml
    python -m knhk_mesh keygen node.key
    python -m knhk_mesh init DIRECTORY --listen HOST:PORT --control HOST:PORT
    python -m knhk_mesh admit --authority authority.key --seed AGENT@HOST:PORT AGENT
    python -m knhk_mesh roster --authority authority.key --network knhk --faulty 1 AGENT AGENT AGENT AGENT

Exit codes: 0; 64 wrong usage or configuration; 65 the database cannot be used; 69 an address cannot be used; 74 the
disk failed; 70 a bug in this program.  Every error prints one line on standard error.  Before this line, wrong usage
prints the usage, and a bug its traceback.  A running node logs its partitions and recoveries there.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import json
import os
import re
import secrets
import sys
import traceback
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NoReturn

from knhk_mesh.errors import ConfigError, MeshError, StorageError, WriteFailed, one_line
from knhk_mesh.identity import SEED_BYTES, Signer

EXIT_USAGE = 64
EXIT_DATA = 65
EXIT_UNAVAILABLE = 69
EXIT_BUG = 70
EXIT_DISK = 74


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.print_usage(sys.stderr)
        print(f"{self.prog}: {message}", file=sys.stderr)
        raise SystemExit(EXIT_USAGE)


def _parser() -> argparse.ArgumentParser:
    parser = _Parser(prog="knhk_mesh", description="A node of the mesh.")
    commands = parser.add_subparsers(dest="command", required=True, parser_class=_Parser)
    run = commands.add_parser("run", help="run a node until SIGTERM")
    run.add_argument("--config", type=Path, required=True)
    keygen = commands.add_parser("keygen", help="make a private key and print the agent id")
    keygen.add_argument("key", type=Path)
    init = commands.add_parser("init", help="make a directory with key, token and configuration for a new node")
    init.add_argument("directory", type=Path)
    init.add_argument("--network", default="knhk")
    init.add_argument("--listen", default="127.0.0.1:7000")
    init.add_argument("--control", default="127.0.0.1:7001")
    init.add_argument("--transport", choices=("quic", "tcp"), default="quic")
    roster = commands.add_parser(
        "roster", help="sign who the members are, and print what goes into their configuration"
    )
    roster.add_argument("--authority", type=Path, required=True, help="the private key (keygen) of whoever may say so")
    roster.add_argument("--network", default="knhk")
    roster.add_argument("--epoch", type=int, default=1)
    roster.add_argument("--faulty", type=int, required=True)
    roster.add_argument("members", nargs="+", metavar="AGENT", help="the ids of all members")
    admit = commands.add_parser("admit", help="sign a node's admission, and print what goes into its configuration")
    admit.add_argument("--authority", type=Path, required=True, help="the private key (keygen) of the authority")
    admit.add_argument("--network", default="knhk")
    admit.add_argument(
        "--seed", action="append", default=[], metavar="AGENT@HOST:PORT", help="a member to greet first; repeatable"
    )
    admit.add_argument("agent", metavar="AGENT", help="the id of the new node, as init printed it")
    return parser


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a command and return its exit code."""
    try:
        options = _parser().parse_args(arguments)
    except SystemExit as stop:
        return stop.code if isinstance(stop.code, int) else EXIT_USAGE
    try:
        if options.command == "keygen":
            print(_keygen(options.key))
            return 0
        if options.command == "init":
            print(_init(options))
            return 0
        if options.command == "roster":
            print(_roster(options), end="")
            return 0
        if options.command == "admit":
            print(_admit(options), end="")
            return 0
        return run(options.config)
    except ConfigError as error:
        return _say(error, EXIT_USAGE)


def _say(error: Exception, code: int) -> int:
    print(f"knhk_mesh: {one_line(str(error))}", file=sys.stderr)
    return code


def run(path: Path, **beside: Any) -> int:
    """Run the node that the file at `path` configures, until SIGTERM.  Returns the exit code.

    Raises ConfigError if the file is invalid.  `beside` has further arguments of `process.serve.serve`.
    """
    from knhk_mesh.settings import read_settings

    settings = read_settings(path)
    with _quick_imports():
        from knhk_mesh.process.log_setup import logging_to_stderr
        from knhk_mesh.process.serve import serve

        if settings.transport == "quic":
            import knhk_mesh.transport.quic  # noqa: F401

    try:
        with logging_to_stderr():
            asyncio.run(serve(settings, **beside))
    except WriteFailed as error:
        return _say(error, EXIT_DISK)
    except StorageError as error:
        return _say(error, EXIT_DATA)
    except ConfigError as error:  # from the transport, which has its own limits
        return _say(ConfigError(f"{path}: {error}"), EXIT_USAGE)
    except MeshError as error:
        return _say(error, EXIT_UNAVAILABLE)
    except Exception as error:
        traceback.print_exc()
        last = traceback.extract_tb(error.__traceback__)[-1]
        cause = f"{type(error).__name__} ({Path(last.filename).name}:{last.lineno} in {last.name})"
        return _say(Exception(f"a bug: this node ended because its state is in doubt: {cause}"), EXIT_BUG)
    return 0


@contextmanager
def _quick_imports() -> Iterator[None]:
    """Shorten a node's start by leaving out two things that its imports would do.

    The garbage collector would walk the new modules again and again.  aiohttp would take 0.1 s to load the machine's
    certificate authorities for its client, which a node never uses.  Telemetry over HTTPS needs them afterwards.
    """
    authorities = os.environ.get("SSL_CERT_FILE")
    os.environ["SSL_CERT_FILE"] = os.devnull
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
        if authorities is None:
            del os.environ["SSL_CERT_FILE"]
        else:
            os.environ["SSL_CERT_FILE"] = authorities


def _keygen(path: Path) -> str:
    """Create a key file and return the agent id.  Raises ConfigError if the file exists already."""
    seed = secrets.token_bytes(SEED_BYTES)
    _write_secret(path, seed.hex() + "\n")
    return Signer(seed).agent_id.hex()


def _roster(options: argparse.Namespace) -> str:
    """The [roster] table for the members' configuration files: the epoch, and the authority's key and signature.

    The signature covers the members' ids, but the table does not list them.
    """
    from knhk_mesh.formats.certificates import sign_roster
    from knhk_mesh.formats.commits import network_id
    from knhk_mesh.settings import read_seed

    try:
        members = [bytes.fromhex(member) for member in options.members]
    except ValueError:
        raise ConfigError("AGENT: an id is hexadecimal") from None
    signed = sign_roster(
        Signer(read_seed(options.authority)),
        network=network_id(options.network),
        epoch=options.epoch,
        faulty=options.faulty,
        members=members,
    )
    return (
        f'[roster]\nepoch = {signed.epoch}\nauthority = "{signed.authority.hex()}"\n'
        f'signature = "{signed.signature.hex()}"\n'
    )


def _admit(options: argparse.Namespace) -> str:
    """The [discovery] table for the configuration file of one node."""
    from knhk_mesh.admission import admit
    from knhk_mesh.formats.commits import network_id
    from knhk_mesh.settings import check_address, read_seed

    _check_network(options.network)
    if not re.fullmatch("[0-9a-f]{64}", options.agent):
        raise ConfigError(f'AGENT: "{options.agent}" is no id of 64 hexadecimal digits')
    seeds = []
    for seed in options.seed:
        if not re.match("[0-9a-f]{64}@", seed):
            raise ConfigError(f'--seed: "{seed}" is not AGENT@HOST:PORT, with the id that init printed for the seed')
        agent, address = seed.split("@", 1)
        check_address("--seed", address, port_min=1)
        seeds.append(f'{{ agent = "{agent}", address = {json.dumps(address, ensure_ascii=False)} }}')
    admission = admit(Signer(read_seed(options.authority)), network_id(options.network), bytes.fromhex(options.agent))
    return (
        f'\n[discovery]\nauthority = "{admission.authority.hex()}"\nadmission = "{admission.signature.hex()}"\n'
        f"seeds = [{', '.join(seeds)}]\n"
    )


def _init(options: argparse.Namespace) -> str:
    directory: Path = options.directory
    _check_init(options)
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise ConfigError(f"{directory}: cannot be made: {error.strerror}") from None
    agent = _keygen(directory / "node.key")
    _write_secret(directory / "node.token", secrets.token_urlsafe(32) + "\n")
    _write_secret(
        directory / "node.toml",
        f'network = {json.dumps(options.network, ensure_ascii=False)}\nagent = "{agent}"\n'
        'key = "node.key"\ntoken = "node.token"\ndata = "data"\n'
        f'transport = "{options.transport}"\nlisten = {json.dumps(options.listen, ensure_ascii=False)}\n'
        f"control = {json.dumps(options.control, ensure_ascii=False)}\nfaulty = 0\n"
        '\n# Without [discovery], one table for every other member:\n# [[peers]]\n# agent = "<64 hexadecimal digits>"\n'
        '# address = "host:port"\n',
    )
    return agent


def _check_init(options: argparse.Namespace) -> None:
    """Raise ConfigError for options that `run` would refuse in the configuration file."""
    from knhk_mesh.settings import check_address

    _check_network(options.network)
    for name in ("listen", "control"):
        check_address(f"--{name}", getattr(options, name))


def _check_network(name: str) -> None:
    if not 0 < len(name) <= 128 or not name.isprintable():
        raise ConfigError("--network: has 1 to 128 printable characters")


def _write_secret(path: Path, text: str) -> None:
    try:
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as file:
            file.write(text)
    except FileExistsError:
        raise ConfigError(f"{path}: is there already, and is left as it is") from None
    except OSError as error:
        raise ConfigError(f"{path}: cannot be written: {error.strerror}") from None


if __name__ == "__main__":
    sys.exit(main())
