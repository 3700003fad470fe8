"""The types of the command line's values, and the options that several commands share."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NoReturn

from harness.support.errors import EXIT_BAD_INPUT
from harness.support.output import say
from harness.support.places import in_checkout

SEED_MAX = 1 << 62
SHARDS_MAX = 10_000
SHELLS = ("bash", "zsh")
FOR_DEVELOPERS = ("mutants", "bench")
GROUPS = {
    "begin here": ("init", "check-subject", "sweep", "show", "keep"),
    "other ways to find failures": ("nightly", "run", "campaigns", "list", "join"),
    "more about a failure": ("replay", "shrink", "pack", "report", "serve", "check", "export"),
    "this machine": ("doctor", "clean", "completion"),
    "develop the harness": FOR_DEVELOPERS,
}


class Parser(argparse.ArgumentParser):
    """argparse with exit code 64 for wrong usage, as sysexits.h defines it."""

    def error(self, message: str) -> NoReturn:
        self.print_usage(sys.stderr)
        say(f"{self.prog}: {message}", file=sys.stderr)
        raise SystemExit(EXIT_BAD_INPUT)


class Commands(Parser):
    """The parser of `knhk`.  Its help has the commands in GROUPS, and those for developers only in a checkout."""

    def __init__(self, *, prog: str, description: str) -> None:
        super().__init__(prog=prog, description=description)
        self._commands = self.add_subparsers(dest="command", metavar="COMMAND", required=True, parser_class=Parser)

    def add(self, name: str, purpose: str) -> argparse.ArgumentParser:
        return self._commands.add_parser(name, help=purpose, description=purpose)

    def format_help(self) -> str:
        lines = [self.format_usage(), str(self.description)]
        for title, names in GROUPS.items():
            if names != FOR_DEVELOPERS or in_checkout():
                lines += [
                    "",
                    f"{title}:",
                    *(f"  {name:15}{self._commands.choices[name].description}" for name in names),
                ]
        return "\n".join([*lines, "", "`knhk COMMAND --help` lists the options of a command.", ""])


def seed_range(text: str) -> range:
    first, _, last = text.partition("-")
    try:
        seeds = range(int(first), int(last or first) + 1)
    except ValueError:
        raise argparse.ArgumentTypeError(f'"{text}" is not a seed or a range such as 0-299') from None
    if not seeds or seeds[0] < 0:
        raise argparse.ArgumentTypeError(f'"{text}" holds no seed')
    return seeds


def one_seed(text: str) -> int:
    """Half of all seeds lie above SEED_MAX, so that a search can count upwards."""
    if not (text.isdecimal() and len(text) <= len(str(SEED_MAX)) and int(text) <= SEED_MAX):
        raise argparse.ArgumentTypeError(f'"{text}" is not a seed from 0 to {SEED_MAX}')
    return int(text)


def _duration(text: str) -> float:
    """Return the seconds in a text such as 90s, 15m or 6h."""
    units = {"s": 1, "m": 60, "h": 3600}
    try:
        seconds = float(text[:-1]) * units[text[-1:]]
    except (ValueError, KeyError):
        seconds = 0.0
    if not 0 < seconds < float("inf"):
        raise argparse.ArgumentTypeError(f'"{text}" is not a time such as 90s, 15m or 6h')
    return seconds


def seconds_or_duration(text: str) -> float:
    """Return the seconds in a text such as 2m, or 120."""
    return positive(text) if text.isdecimal() else _duration(text)


def positive(text: str) -> int:
    try:
        number = int(text)
    except ValueError:
        number = 0
    if number < 1:
        raise argparse.ArgumentTypeError(f'"{text}" is not a positive whole number')
    return number


def shard(text: str) -> tuple[int, int]:
    number, _, of = text.partition("/")
    if not (number.isdecimal() and of.isdecimal() and len(text) < 20 and 1 <= int(number) <= int(of) <= SHARDS_MAX):
        raise argparse.ArgumentTypeError(f'"{text}" is not a shard such as 2/8; they count from 1, up to {SHARDS_MAX}')
    return int(number), int(of)


def count(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError(f'"{text}" is not a whole number, at least 0')
    return int(text)


class _Once(argparse.Action):
    """Refuses a second value, because a user who names two subjects would believe that both were tested."""

    def __call__(self, parser: argparse.ArgumentParser, namespace: Any, value: Any, option: str | None = None) -> None:
        if value is None:  # an optional positional argument that was left out
            return
        if getattr(namespace, self.dest) not in (None, value):
            parser.exit(
                EXIT_BAD_INPUT, f"{option or self.dest}: is given twice; run the command once for each subject\n"
            )
        setattr(namespace, self.dest, value)


class Given(argparse.Action):
    """Stores a value, and notes in `<name>_given` that it is not the default."""

    def __call__(self, parser: argparse.ArgumentParser, namespace: Any, value: Any, option: str | None = None) -> None:
        vars(namespace).update({self.dest: value, f"{self.dest}_given": True})


class Version(argparse.Action):
    """Looks the version up only when it is asked for."""

    def __call__(self, parser: argparse.ArgumentParser, namespace: Any, value: Any, option: str | None = None) -> None:
        from harness.run.records.versions import versions

        say(f"knhk {versions()['knhk-harness']}")
        parser.exit()


class _Backends:
    """The names of the backends.  Their registry imports all of them, which most commands do not need."""

    def __iter__(self) -> Iterator[str]:
        from harness.backends.registry import BACKENDS

        return iter(BACKENDS)


def add_backend(parser: argparse.ArgumentParser, **more: Any) -> None:
    parser.add_argument("--backend", **more).choices = _Backends()  # add_argument would list them at once


def add_subject(parser: argparse.ArgumentParser, default: str = "the project's, else the reference mesh") -> None:
    parser.add_argument("--subject", type=Path, action=_Once, help=f"TOML file of the subject (default: {default})")


def add_subject_as_argument(parser: argparse.ArgumentParser) -> None:
    """Take the subject's file as a plain argument, or after `--subject` as the other commands do."""
    help = "TOML file of the subject (default: the project's)"
    parser.add_argument("subject", type=Path, nargs="?", action=_Once, help=help)
    parser.add_argument("--subject", type=Path, action=_Once, help="the same as the argument")


def add_where(parser: argparse.ArgumentParser) -> None:
    """Add the options `--backend`, `--subject` and `--transport`."""
    parser.add_argument(
        "--backend",
        default="sim",
        action=Given,
        help="sim, local or docker (default: sim; local for a server or the project's program; docker for an image)",
    )
    add_subject(parser)
    parser.add_argument(
        "--transport", choices=("quic", "tcp"), default=None, help="default: the first that the campaign names"
    )


def add_for(parser: argparse.ArgumentParser, default: float | None, help: str) -> None:
    parser.add_argument("--for", type=_duration, default=default, dest="seconds", metavar="TIME", help=help)


def add_campaign(parser: argparse.ArgumentParser, name: str, **more: Any) -> None:
    """Add an argument for campaigns.

    A shell completes it with the function `_knhk_campaigns` (completion.py).
    """
    action = parser.add_argument(name, type=Path, **more)
    action.complete = dict.fromkeys(SHELLS, "_knhk_campaigns")  # type: ignore[attr-defined]


def add_shard(parser: argparse.ArgumentParser) -> None:
    help = "do only this part of the work, as in 2/8; `join` gives the result of all parts"
    parser.add_argument("--shard", type=shard, default=(1, 1), metavar="N/ALL", help=help)


def add_junit(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--junit", type=Path, metavar="FILE", help="also write the result as JUnit XML")
