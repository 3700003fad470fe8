"""Parses .gitignore files, and finds the other exclude files of a Git repository.

`ignored.GitIgnores` combines these files as Git does.  The Git program is not required, because a project may have a
.gitignore but no repository, and a CI container may have a checkout but no Git.

The library `pathspec` matches the wildcards.  It differs from Git in two ways, which `parse_rules` makes up for:

- It lets a pattern match everything below a matching directory, whereas Git tests each level of a path on its own.
  After `*.log` and `!logs/`, Git still ignores `logs/a.log`.
- It does not know POSIX character classes, such as `[[:digit:]]`.

Two oddities of Git are not reproduced: a slash within brackets, and `a**/b`, where Git may let `**` cross directories.
"""

from __future__ import annotations

import os
import re
import subprocess
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from pathspec import GitIgnoreSpec, Pattern

from harness.support.texts import read_head

GIT_TIMEOUT_S = 30

_END_OF_PATH = "\x01"
"""Appended to each pattern and each path, so that a pattern can match only the whole path, and none of its parents."""
_POSIX_CLASSES = {
    "[:alnum:]": "0-9A-Za-z",
    "[:alpha:]": "A-Za-z",
    "[:blank:]": " \t",
    "[:cntrl:]": "\x01-\x1f\x7f",
    "[:digit:]": "0-9",
    "[:graph:]": '"-~!',
    "[:lower:]": "a-z",
    "[:print:]": " -~",
    "[:punct:]": '"-.:-@[-`{-~!',
    "[:space:]": " \t\r\n",
    "[:upper:]": "A-Z",
    "[:xdigit:]": "0-9A-Fa-f",
}
_UP_TO_TRAILING_SPACES = re.compile(r"(?: *(?:\\.|[^ \\]))*")
_EXCLUDES_SETTING = re.compile(r'^[ \t]*excludesfile[ \t]*=[ \t]*"?([^"#;\r\n]+)', re.IGNORECASE | re.MULTILINE)


class Rule(NamedTuple):
    """One line of an ignore file."""

    pattern: Pattern
    is_negated: bool
    """The line begins with `!`, and so includes a path again."""
    only_directories: bool
    """The line ends with a slash."""

    def matches(self, path: str, *, is_directory: bool) -> bool:
        """Return whether the rule matches `path`, which is relative to the directory of the ignore file."""
        if self.only_directories and not is_directory:
            return False
        return bool(self.pattern.match_file(_one_character_per_byte(path) + _END_OF_PATH))


def parse_rules(text: str) -> list[Rule]:
    """Return the rules of an ignore file, in order.  A malformed pattern is skipped, because it matches nothing."""
    rules = []
    for line in re.split("[\r\n]", text):
        if line.strip(" ") and not line.startswith("#"):
            with suppress(ValueError, re.error):
                rules.append(_parse_rule(line))
    return rules


def _parse_rule(line: str) -> Rule:
    stripped = _UP_TO_TRAILING_SPACES.match(line)
    assert stripped is not None
    if line[stripped.end() :].strip(" "):
        raise ValueError("the pattern ends with a lone backslash")
    glob = stripped[0].removeprefix("!").removesuffix("/")

    is_anchored = "/" in glob
    glob = "/" + glob.removeprefix("/") if is_anchored else f"**/{glob}"
    if glob.endswith("/**"):  # pathspec recognizes `**` only as a whole component, which the end mark would spoil
        glob += "/*"
    for name, characters in _POSIX_CLASSES.items():
        glob = glob.replace(name, characters)
    (pattern,) = GitIgnoreSpec.from_lines([_one_character_per_byte(glob) + _END_OF_PATH]).patterns
    return Rule(pattern, is_negated=line.startswith("!"), only_directories=stripped[0].endswith("/"))


def _one_character_per_byte(text: str) -> str:
    """Return the text as Git sees it.  Git matches bytes, so it takes `??` to match "é"."""
    return text.encode(errors="surrogateescape").decode("latin-1")


def exclude_files(directory: Path) -> list[Path]:
    """Return the user's and the repository's exclude file, if a repository begins here.  They need not exist."""
    if not (directory / ".git").exists():
        return []
    git_directory = _follow_pointer(directory / ".git", prefix="gitdir:") or directory / ".git"
    # All worktrees of a repository share one directory for their settings.
    shared_directory = _follow_pointer(git_directory / "commondir") or git_directory
    config_home = Path(os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config")

    setting = _ask_git_for_excludes(git_directory)
    if setting is None:
        configs = [shared_directory / "config", Path.home() / ".gitconfig", config_home / "git" / "config"]
        setting = _read_excludes_setting([*configs, Path("/etc/gitconfig")])
    user_file = directory / os.path.expanduser(setting) if setting else config_home / "git" / "ignore"  # noqa: PTH111
    return [user_file, shared_directory / "info" / "exclude"]


def _follow_pointer(file: Path, prefix: str = "") -> Path | None:
    """Return the directory that a file names, as `.git` does in a worktree or a submodule.  None if it names none."""
    target = read_head(file).removeprefix(prefix).strip()
    return Path(os.path.normpath(file.parent / target)) if target else None


def _ask_git_for_excludes(git_directory: Path) -> str | None:
    """Return the setting `core.excludesFile`, or "" if it is not set.  Return None if Git cannot tell."""
    command = ["git", "--git-dir", str(git_directory), "config", "--path", "--get", "core.excludesFile"]
    try:
        result = subprocess.run(command, capture_output=True, timeout=GIT_TIMEOUT_S, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return None
    if result.returncode not in (0, 1):  # 1 means that the key is not set
        return None
    return os.fsdecode(result.stdout).removesuffix("\n")


def _read_excludes_setting(configs: list[Path]) -> str:
    """Return `core.excludesFile` from the first config file that sets it, or "".  Included files are not read."""
    for config in configs:
        if values := _EXCLUDES_SETTING.findall(read_head(config)):
            return str(values[-1]).strip()
    return ""
