"""What a service and its image say about the programs of a container: their command, user, variables and directory."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from harness.backends.containers.compose.definitions import escaped, literal
from harness.backends.containers.compose.hooks import Hook
from harness.backends.containers.image_user import GROUP_ID, ID, NAME, resolve
from harness.backends.simulator.lockstep.environment import WORKERS
from harness.backends.simulator.lockstep.kernel.container import Ids
from harness.backends.simulator.lockstep.kernel.root import Root
from harness.subjects.compose.project import Spec

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
HOME_COLUMN, MEMBERS_COLUMN = 5, 3


class Definition(NamedTuple):
    """`spec` is the service, and `config` the configuration of its image.  What the service says counts first."""

    spec: Spec
    config: Spec
    hostname: str

    @property
    def command(self) -> list[str]:
        """A service's own entry point drops the command of its image."""
        entrypoint, command = self.spec.get("entrypoint"), self.spec.get("command")
        words = [literal(word) for word in command or ()]
        if entrypoint is not None:
            return [*(literal(word) for word in entrypoint if word), *words]
        return [*(self.config.get("Entrypoint") or ()), *(words or self.config.get("Cmd") or ())]

    @property
    def directory(self) -> str:
        return literal(self.spec.get("working_dir", "")) or self.config.get("WorkingDir") or "/"

    def of_hook(self, hook: Hook) -> Definition:
        variables = {name: escaped(value) for name, value in hook.environment.items()}
        changes = {
            "user": hook.user or self.spec.get("user"),
            "working_dir": escaped(hook.directory or self.directory),
            "environment": self.spec.get("environment", {}) | variables,
        }
        return self._replace(spec=self.spec | changes)

    def ids(self, root: Root) -> Ids:
        """Raises HostError for a user that the image lacks."""
        named = self.spec.get("user") or self.config.get("User") or ""
        user, group = resolve(named, root.read_text)
        account = _account_of(user, root)
        groups = {group}
        for row in _rows(root, "/etc/group"):
            is_member = account is not None and ":" not in named and account[NAME] in row[MEMBERS_COLUMN].split(",")
            if is_member and row[ID].isdecimal():
                groups.add(int(row[ID]))
        for added in self.spec.get("group_add", ()):
            groups.add(resolve(f"0:{added}", root.read_text).group)
        return Ids((user, user, user), (group, group, group), tuple(sorted(groups)))

    def environment(self, root: Root, user: int, added: Mapping[str, str]) -> dict[str, str]:
        """`added` has variables of the simulator, which the image and the service may overrule."""
        account = _account_of(user, root)
        home = account[HOME_COLUMN] if account is not None and len(account) > HOME_COLUMN else "/"
        variables = {"PATH": DEFAULT_PATH, "HOSTNAME": self.hostname, "HOME": home, **WORKERS, **added}
        for entry in self.config.get("Env") or ():
            name, _, value = entry.partition("=")
            variables[name] = value
        for name, value in self.spec.get("environment", {}).items():
            if value is None:
                variables.pop(name, None)
            else:
                variables[name] = literal(value)
        return variables


def _rows(root: Root, table: str) -> list[list[str]]:
    rows = (line.split(":") for line in root.read_text(table).splitlines())
    return [row for row in rows if len(row) > GROUP_ID]


def _account_of(user: int, root: Root) -> list[str] | None:
    return next((row for row in _rows(root, "/etc/passwd") if row[ID] == str(user)), None)
