"""Makes what a run needs in the Docker engine: networks, and containers with their volumes.

Everything has labels, by which it is found and removed.  Containers also have limits.

A thread cannot be cancelled, so it may still make a container after its run was given up.  Therefore the workshop is
closed first.  A closed workshop makes nothing new, and removes what a thread was making at that moment.
"""

from __future__ import annotations

import io
import secrets
import tarfile
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from docker.errors import APIError, DockerException
from docker.types import IPAMConfig, IPAMPool, LogConfig

from harness.backends.docker.addresses import Subnet, endpoint_at, random_subnet
from harness.backends.docker.engine import engine_errors, is_podman, reason
from harness.backends.docker.leftovers import RUN, own_labels, remove_owned
from harness.support.errors import HostError
from harness.support.last_words import last_words as headline

USER_ID = 10001
USER = f"{USER_ID}:{USER_ID}"
SUBNET_TRIES = 10
SUBNET_IS_TAKEN = ("overlap", "is already used")
"""In the words of Docker, and of Podman."""
PIDS_MAX = 256
SERVER_PIDS_MAX = 8192
GATEWAY_MEMORY = "256m"
ONE_CORE = 1_000_000_000
KINDS = ("mesh", "control")
LOG_LINES_READ = 2000
PART = "knhk.part"


class Workshop:
    """Makes and removes the Docker networks, volumes and containers of one run.

    Methods that call the engine block.  They raise HostError and the engine's own errors.
    """

    def __init__(self, client: Any) -> None:
        self.client = client
        self.run = secrets.token_hex(4)
        self.subnets: dict[str, Subnet] = {}
        self.containers: list[str] = []  # the ids of all that were made
        self._closed = False

    def close(self) -> None:
        """Refuse to make anything from now on.  What exists stays until `remove_all`.  May be called again."""
        self._closed = True

    def _check_open(self) -> None:
        if self._closed:
            raise HostError("the run is being ended: nothing more is made")

    @property
    def labels(self) -> dict[str, str]:
        """The labels of everything that this run makes.  `clean` finds leftovers by them."""
        return {**own_labels(), RUN: self.run}

    @cached_property
    def is_podman(self) -> bool:
        return is_podman(self.client)

    def name(self, what: str) -> str:
        """Return a name for `what` that no other run has."""
        return f"knhk-{self.run}-{what}"

    def make_networks(self, *, control: bool = True) -> None:
        """Make the networks `mesh` and `control`, each in a free subnet.  Without `control`, `mesh` serves as both."""
        for kind in KINDS if control else ("mesh",):
            self.subnets[kind] = self._make_network(kind)
        self.subnets.setdefault("control", self.subnets["mesh"])

    @property
    def _has_control_network(self) -> bool:
        return self.subnets["control"] != self.subnets["mesh"]

    def _make_network(self, kind: str) -> Subnet:
        """Make a network in a free subnet, and return the subnet."""
        for _ in range(SUBNET_TRIES):
            self._check_open()
            subnet = random_subnet()
            ipam = IPAMConfig(pool_configs=[IPAMPool(subnet=str(subnet), gateway=subnet.gateway)])
            try:
                made = self.client.networks.create(
                    self.name(kind), driver="bridge", ipam=ipam, labels=self.labels, check_duplicate=True
                )
            except APIError as error:
                if any(words in str(error).lower() for words in SUBNET_IS_TAKEN):
                    continue
                raise HostError(f"network {kind}: {reason(error)}") from None
            except DockerException as error:
                raise HostError(f"network {kind}: {reason(error)}") from None
            self._keep_if_open(made.remove)
            return subnet
        raise HostError(f"network {kind}: no subnet is free, of {SUBNET_TRIES} tried; docker network prune may help")

    def _keep_if_open(self, remove: Callable[[], object]) -> None:
        """If the workshop was closed while an object was made, remove the object again, and raise HostError."""
        if self._closed:
            with suppress(DockerException):
                remove()
            self._check_open()

    def make_volume(self, name: str) -> None:
        """Make a volume with this run's label, unless it exists."""
        self._check_open()
        made = self.client.volumes.create(name, labels=self.labels)
        self._keep_if_open(made.remove)

    def make_plain_container(self, name: str, image: str, command: list[str], **options: Any) -> Any:
        """Make a container with the image's own user, but do not start it.  `options` are those of the SDK."""
        self._check_open()
        made = self.client.containers.create(
            image,
            name=self.name(name),
            entrypoint=command,
            labels=self.labels,
            healthcheck={"test": ["NONE"]},
            log_config=LogConfig(type="none"),
            pids_limit=SERVER_PIDS_MAX,
            use_config_proxy=False,
            **options,
        )
        self._keep_if_open(partial(made.remove, force=True, v=True))
        self.containers.append(made.id)
        return made

    def make_container(
        self,
        name: str,
        image: str,
        command: list[str] | None,
        address: Callable[[Subnet], str],
        memory: str,
        mounts: dict[str, str] | None = None,
        *,
        sysctls: dict[str, str] | None = None,
        environment: dict[str, str] | None = None,
    ) -> Any:
        """Make a container with limits and without privileges, but do not start it.

        Its user is USER_ID, whatever the image says.  The image's health check is off: the harness asks the node
        itself, and the check's processes would count as load from outside the run.
        """
        self._check_open()
        api = self.client.api
        endpoint = api.create_endpoint_config(**endpoint_at(address(self.subnets["mesh"])))
        host = api.create_host_config(
            binds={volume: {"bind": place, "mode": "rw"} for volume, place in (mounts or {}).items()},
            mem_limit=memory,
            memswap_limit=memory,
            nano_cpus=ONE_CORE,
            pids_limit=PIDS_MAX,
            cap_drop=["ALL"],
            security_opt=["no-new-privileges"],
            read_only=True,
            sysctls=sysctls,
            tmpfs={"/tmp": "size=16m"},
            log_config=LogConfig(type=LogConfig.types.JSON, config={"max-size": "20m", "max-file": "1"}),
        )
        made = api.create_container(
            image,
            entrypoint=command[:1] if command else None,
            command=command[1:] if command else None,
            name=self.name(name),
            user=USER,
            environment=environment,
            labels={**self.labels, PART: name},
            healthcheck={"test": ["NONE"]},
            host_config=host,
            networking_config=api.create_networking_config({self.name("mesh"): endpoint}),
        )
        self.containers.append(made["Id"])
        if self._has_control_network:
            control = address(self.subnets["control"])
            api.connect_container_to_network(made["Id"], self.name("control"), **endpoint_at(control))
        container = self.client.containers.get(made["Id"])
        self._keep_if_open(partial(container.remove, force=True, v=True))
        return container

    def make_gateway(self, image: str, command: list[str]) -> Any:
        """Make the container for the far end of the tunnel, but do not start it.  Its input ends with the harness."""
        self._check_open()
        network = self.name("control" if self._has_control_network else "mesh")
        endpoint = self.client.api.create_endpoint_config(ipv4_address=self.subnets["control"].tunnel)
        made = self.client.containers.create(
            image,
            name=self.name("gateway"),
            entrypoint=command,
            stdin_open=True,
            user=USER,
            labels={**self.labels, PART: "gateway"},
            network=network,
            networking_config={network: endpoint},
            mem_limit=GATEWAY_MEMORY,
            pids_limit=PIDS_MAX,
            cap_drop=["ALL"],
            security_opt=["no-new-privileges"],
            read_only=True,
            log_config=LogConfig(type="none"),  # its output is all that the nodes answer
        )
        self._keep_if_open(partial(made.remove, force=True, v=True))
        self.containers.append(made.id)
        return made

    def remove_all(self) -> list[str]:
        """Remove everything that has this run's label, and close the client.  Return a line for each thing that stays.

        Call this only when no thread makes anything any more.
        """
        self.close()
        try:
            with engine_errors("the end of the run"):
                return remove_owned(self.client, RUN, lambda run: run == self.run).stays
        except HostError as error:
            return [str(error)]
        finally:
            self.client.close()


def own_directory(name: str) -> bytes:
    """Return a tar archive with the empty directory `name`, in which a node may write.

    The root of a volume may belong to another user, because it comes from the image or is made by root.
    """
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        entry = tarfile.TarInfo(name)
        entry.type, entry.mode = tarfile.DIRTYPE, 0o755
        tar.addfile(_owned_by_the_node(entry))
    return archive.getvalue()


def archive_of(directory: Path) -> bytes:
    """Return the files of `directory` as a tar archive.  They belong to the containers' user."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for path in sorted(directory.iterdir()):
            tar.add(path, arcname=path.name, filter=_owned_by_the_node)
    return archive.getvalue()


def _owned_by_the_node(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = USER_ID
    entry.uname = entry.gname = ""
    return entry


def last_words(container: Any) -> str:
    """Return the line of a container's log that says why it has ended, for error messages."""
    try:
        output = container.logs(tail=LOG_LINES_READ).decode(errors="replace")
    except (DockerException, OSError):
        output = ""
    return headline(output) or "it said nothing"
