"""The subject's file and the campaign that `init` writes for a `maelstrom test` line, and what they leave out."""

from __future__ import annotations

import json
import os
import re
import shutil
from math import floor
from pathlib import Path

from checkers.transactions.models import WORKLOADS as TRANSACTIONS
from checkers.words import clip
from harness.subjects.maelstrom.command_line import MaelstromTest
from harness.subjects.maelstrom.file import DEADLINE_S, ENV, SCRIPT, timeout_s_of
from harness.subjects.maelstrom.services import LATENCY_MS_MAX
from harness.subjects.maelstrom.workloads import NAMES

CAMPAIGN = "maelstrom-test"
COMMENT_COLUMN = 32
WORDS_SHOWN = 200
PARTITIONS_MAX = 10_000
TIMEOUT_MS_MAX = 60_000
LATENCIES_PER_TIMEOUT = 10
"""Maelstrom's clients of `lin-kv` wait for so many latencies, if that is longer than their usual time."""
TOLERATES = """\
# More campaigns run if the program should also survive restarts, duplicated messages or wrong clocks:
# tolerates = ["kills", "duplicates", "skew"]"""
_UNTIL_THE_END = "without duration_s, it lasts until the load ends"
_NO_SSH = "the nodes run on this machine"
_NO_SIZES = "the harness chooses the length of transactions, and the writes for each key"
_LOST_MESSAGES = "`knhk report` draws the messages of a failed run"
NEVER_CARRIED_OVER = {
    "--leave-db-running": "the nodes end with their run",
    "--log-net-recv": _LOST_MESSAGES,
    "--log-net-send": _LOST_MESSAGES,
    "--log-stderr": "standard error is always in the run's log.txt",
    "--logging-json": "commands print JSON with --json",
    "--max-txn-length": _NO_SIZES,
    "--max-writes-per-key": _NO_SIZES,
    "--no-ssh": _NO_SSH,
    "--password": _NO_SSH,
    "--ssh-private-key": _NO_SSH,
    "--strict-host-key-checking": _NO_SSH,
    "--username": _NO_SSH,
}


def subject_text(test: MaelstromTest, folder: Path) -> str:
    """Return the subject's file, which will lie in `folder`."""
    command = [_program(test, folder), *(_argument(word, test, folder) for word in test.arguments)]
    if test.environment:
        command = [ENV, *test.environment, *command]
    lines = [
        "# The program under test. `knhk list` shows the campaigns that it can run.",
        _key("name", _name(test)),
        _key("maelstrom", command if len(command) > 1 else command[0], "--bin"),
        _key("types", [test.workload], "--workload"),
    ]
    if test.consistency and _has_transactions(test):
        lines.append(_key("consistency", test.consistency, "--consistency-models"))
    if test.nodes == 1:
        lines.append(_key("nodes", 1, "--node-count; without this key, a sweep tries several nodes"))
    return "\n".join([*lines, TOLERATES, ""])


def campaign_text(test: MaelstromTest) -> str:
    """Return the campaign that runs this one test."""
    under = " and partitions" if _has_partitions(test) else ""
    tables = [
        [
            "# Your `maelstrom test` line as a campaign. The comments name its options.",
            _key("name", CAMPAIGN),
            _key("shows", f"The program passes Maelstrom's workload {test.workload} under the line's load{under}."),
        ],
        [
            "[cluster]",
            _key("nodes", test.nodes, "--node-count"),
            _key("deadline_s", DEADLINE_S, "how long the nodes may take to agree after the load"),
        ],
        _network(test),
        [
            "[load]",
            _key("duration_s", test.time_limit_s, "--time-limit"),
            _key("operation_timeout_ms", _timeout_ms(test)),
        ],
        _workload(test),
        *_partitions(test),
        _availability(test),
    ]
    return "\n\n".join("\n".join(table) for table in tables if table) + "\n"


def left_out(test: MaelstromTest) -> dict[str, str]:
    """Return the options and the other words of the line that neither file has, each with the reason."""
    reasons = dict(NEVER_CARRIED_OVER)
    if test.topology != "grid":
        reasons["--topology"] = "the nodes are always offered the grid"
    if test.latency_distribution == "exponential":
        reasons["--latency-dist"] = "latencies are uniform, with the same mean"
    if not _has_transactions(test):
        reasons["--consistency-models"] = f"it is for transactions, and {test.workload} has none"
    if not _has_keys(test) and not _has_transactions(test):
        reasons["--key-count"] = f"{test.workload} has no keys"
    if not _has_partitions(test):
        reasons["--nemesis"] = "a single node cannot be partitioned"
        reasons["--nemesis-interval"] = "the campaign has no partitions"
    for option in ("--node", "--nodes", "--nodes-file"):
        reasons[option] = "only the number of nodes is kept; their names are n0, n1 and so on"
    if test.test_count > 1:
        reasons["--test-count"] = f"`knhk sweep {CAMPAIGN} --seeds 0-{test.test_count - 1}` runs the test as often"
    options = {option: reasons[option] for option in test.given if option in reasons}
    return options | {clip(" ".join(words.split()), WORDS_SHOWN): reason for words, reason in test.unread}


def notes(test: MaelstromTest) -> list[str]:
    """Return what a user should know about the words that were carried over."""
    found = list(test.notes)
    if test.latency_ms > LATENCY_MS_MAX:
        found.append(f"--latency holds between nodes; the way to a service takes at most {LATENCY_MS_MAX:g} ms")
    if test.nodes > 1 and not test.partitions:
        found.append("the line has no faults, but a sweep adds partitions, lost messages and pauses")
    return found


def _has_transactions(test: MaelstromTest) -> bool:
    return NAMES[test.workload].type in TRANSACTIONS


def _has_keys(test: MaelstromTest) -> bool:
    return NAMES[test.workload].has_keys


def _has_partitions(test: MaelstromTest) -> bool:
    return test.partitions and test.nodes > 1


def _name(test: MaelstromTest) -> str:
    """A program is often called "node" or "main", which would not read as a name in a sentence."""
    script = next((word for word in test.arguments if SCRIPT.fullmatch(word)), test.program)
    stem = re.sub(r"[^A-Za-z0-9]+", "-", Path(script).stem).strip("-")
    return stem if test.workload in stem else f"{test.workload}-{stem or 'node'}"


def _program(test: MaelstromTest, folder: Path) -> str:
    """An interpreter keeps its bare name.  Any other bare name is a file, even if it has not been built yet."""
    is_bare = "/" not in test.program and not os.path.lexists(test.directory / test.program)
    if is_bare and test.arguments and shutil.which(test.program):
        return test.program
    return _seen_from(folder, test.program, test)


def _argument(word: str, test: MaelstromTest, folder: Path) -> str:
    is_file = os.path.isfile(test.directory / word)  # noqa: PTH113 - Path raises for a word that is too long
    return _seen_from(folder, word, test) if is_file else word


def _seen_from(folder: Path, word: str, test: MaelstromTest) -> str:
    """Return a path of the line as the subject's file needs it.  Inside the project, it moves with the project."""
    if word.startswith("~"):
        return word
    written = test.directory / word
    path = Path(os.path.realpath(written.parent), written.name)  # the program itself may be a link, which stays
    if Path(word).is_absolute() and not path.is_relative_to(folder):
        return word
    relative = Path(os.path.relpath(path, folder)).as_posix()
    return relative if relative.startswith("../") else f"./{relative}"


def _network(test: MaelstromTest) -> list[str]:
    """Without a latency, the campaign keeps the default of a millisecond, because computing takes no virtual time."""
    if not test.latency_ms:
        return []
    jitter_ms = 0 if test.latency_distribution == "constant" else test.latency_ms
    return [
        "[network]",
        _key("latency_ms", test.latency_ms, "--latency"),
        _key("jitter_ms", jitter_ms, "--latency-dist"),
    ]


def _timeout_ms(test: MaelstromTest) -> float:
    usual_ms = 1000 * timeout_s_of(test.workload)
    return min(TIMEOUT_MS_MAX, max(usual_ms, LATENCIES_PER_TIMEOUT * test.latency_ms))


def _workload(test: MaelstromTest) -> list[str]:
    workload = NAMES[test.workload]
    option = f"--workload {test.workload}"
    lines = [
        "[[workloads]]",
        _key("type", workload.type, option if workload.type == test.workload else f"the harness's name for {option}"),
        _key("rate", test.rate, "--rate"),
        _key("clients", test.clients, "--concurrency"),
        _key("route", "stay", "each client keeps to one node"),
    ]
    if test.keys and _has_keys(test):
        lines.append(_key("objects", test.keys, "--key-count"))
    if test.keys and _has_transactions(test):
        lines.append(_key("keys", test.keys, "--key-count"))
    if test.availability is not None:
        lines.append(_key("closed", True, "as in Maelstrom, --availability counts only the requests that were sent"))
    if "read" in workload.actions or _has_transactions(test):
        lines.append(_key("reads", 0.5))
    if "decrement" in workload.actions:
        lines.append(_key("removes", 0.25, "the share of negative deltas"))
    return lines


def _partitions(test: MaelstromTest) -> list[list[str]]:
    """Maelstrom begins or ends a partition once in each interval, on average, so one may last until the load ends.

    Here the last one always does, because later requests would repair a node that has missed a message.
    """
    if not _has_partitions(test):
        return []
    interval_s, end_s = test.nemesis_interval_s, test.time_limit_s
    first_start_s = min(interval_s, end_s) / 2
    period_s = 2 * interval_s
    latest_heal_s = end_s - interval_s / 4  # the last partition needs some requests, too
    times = min(PARTITIONS_MAX - 1, 1 + floor((latest_heal_s - first_start_s - interval_s) / period_s))
    if times < 1:
        return [_partition(test, first_start_s, _UNTIL_THE_END)]
    healing = [*_partition(test, first_start_s), _key("duration_s", interval_s, "--nemesis-interval")]
    if times > 1:
        healing += [_key("every_s", period_s), _key("times", times)]
    last_heal_s = first_start_s + (times - 1) * period_s + interval_s
    calm_s = min(interval_s, (end_s - last_heal_s) / 2)
    last = _partition(test, last_heal_s + calm_s, _UNTIL_THE_END)
    return [healing, [*last, _key("required", False, "it may be too short to hit a message")]]


def _partition(test: MaelstromTest, start_s: float, comment: str = "") -> list[str]:
    shapes = ["isolate-one", "majority-minority", "majorities-ring"] if test.nodes > 2 else ["isolate-one"]
    return [
        "[[faults]]",
        _key("fault", "partition", "--nemesis"),
        f"shape = {{ one_of = {json.dumps(shapes)} }}",
        _key("start_s", round(start_s, 6), comment),
    ]


def _availability(test: MaelstromTest) -> list[str]:
    if test.availability is None:
        return []
    options = f"options = {{ ok_min = {test.availability} }}"
    return ["[[checks]]", _key("name", "availability", "--availability"), options]


def _key(name: str, value: str | float | list[str], comment: str = "") -> str:
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    line = f"{name} = {json.dumps(value, ensure_ascii=False)}".replace("\x7f", "\\u007f")  # TOML needs this escaped
    return f"{line:{COMMENT_COLUMN - 2}}  # {comment}" if comment else line
