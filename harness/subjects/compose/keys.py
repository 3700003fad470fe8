"""The table of all keys of the Compose specification, as of Compose 5.5, with what each backend does about them.

A row covers all that lies below its keys, unless the table has rows for that too.  `*` stands for a name that the user
chooses.  The items of a list have the path of the list.  The refusals, the notes of a verdict, the service that Compose
gets in a run, and the manual's table all follow from these rows.
"""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple


class Effect(Enum):
    HONOURED = "honoured"
    """The harness carries the key out."""
    BY_COMPOSE = "honoured by Compose"
    """Compose gets the key, so it means what it always does."""
    NO_EFFECT = "no effect"
    """The key changes nothing that the programs of a run could notice."""
    NAMED = "no effect, and named"
    """The programs may behave otherwise than under Compose, so the verdict names the key."""
    REFUSED = "refused"


HONOURED, BY_COMPOSE, NO_EFFECT, NAMED, REFUSED = Effect
UNUSED = "profiles: [unused]"
"""No run has this profile, so it leaves a service out."""


class Row(NamedTuple):
    keys: str
    """With spaces between them."""
    docker: Effect
    sim: Effect
    remark: str = ""
    """For the manual.  For a refused key, it is also the reason in the message."""
    way_out: str = ""
    """For a refused key.  `{key}` stands for its name."""
    harmless: tuple[object, ...] = (False,)
    """With these values, the key is neither named nor refused."""
    override: str = UNUSED
    """For a refused key: what a further compose file sets for the service, in YAML.  `{key}` stands for its name."""

    def effect(self, *, simulated: bool) -> Effect:
        return self.sim if simulated else self.docker


LEAVE_OUT = f"leave the service out by `{UNUSED}`"
SERVICE = "services.*."

_PROJECT = (
    Row("name services networks volumes secrets configs", HONOURED, HONOURED),
    Row("include", BY_COMPOSE, BY_COMPOSE),
    Row("version models", NO_EFFECT, NO_EFFECT),
)

_PROGRAM = (
    Row("extends profiles env_file", HONOURED, HONOURED, "Compose resolves them when it reads the files"),
    Row("image build", HONOURED, HONOURED, "each command builds once, with the engine's cache"),
    Row("pull_policy", NAMED, NAMED, "no image is pulled", harmless=("never", "missing", "if_not_present", "build")),
    Row("platform", BY_COMPOSE, NO_EFFECT),
    Row("command entrypoint environment working_dir init stdin_open", BY_COMPOSE, HONOURED),
    Row("user group_add", BY_COMPOSE, HONOURED, "`sim` pretends the user, and checks no permission"),
    Row("tty", BY_COMPOSE, NAMED, "on `sim`, the input stays open, but is no terminal"),
    Row("labels label_file annotations", BY_COMPOSE, NO_EFFECT),
    Row("logging attach", NO_EFFECT, NO_EFFECT, "the harness stores the output"),
    Row("develop pull_refresh_after", NO_EFFECT, NO_EFFECT),
    Row("provider models", REFUSED, REFUSED, "needs something that runs outside the project's containers", LEAVE_OUT),
)

_LIFE = (
    Row("scale deploy deploy.replicas", HONOURED, HONOURED),
    Row("depends_on depends_on.*.condition depends_on.*.required", HONOURED, HONOURED, "they order the first start"),
    Row("depends_on.*.restart", NO_EFFECT, NO_EFFECT, "it is for `docker compose restart`"),
    Row(
        "healthcheck healthcheck.test healthcheck.disable healthcheck.interval healthcheck.timeout healthcheck.retries "
        "healthcheck.start_period healthcheck.start_interval",
        HONOURED,
        HONOURED,
    ),
    Row("restart deploy.restart_policy", HONOURED, HONOURED, "the delay is always 0.5 s"),
    Row("deploy.restart_policy.condition deploy.restart_policy.max_attempts", HONOURED, HONOURED),
    Row(
        "deploy.restart_policy.delay deploy.restart_policy.window deploy.mode deploy.endpoint_mode deploy.labels "
        "deploy.placement deploy.update_config deploy.rollback_config",
        NO_EFFECT,
        NO_EFFECT,
        "they are for Docker Swarm",
    ),
    Row(
        "pre_start pre_start.command pre_start.image pre_start.user pre_start.working_dir pre_start.environment "
        "pre_start.per_replica",
        HONOURED,
        HONOURED,
    ),
    Row("pre_start.privileged", NAMED, NAMED, "such a step is left out, because it could change this machine"),
    Row(
        "post_start post_start.command post_start.user post_start.working_dir post_start.environment",
        HONOURED,
        HONOURED,
    ),
    Row("post_start.privileged", HONOURED, NAMED),
    Row("pre_stop pre_stop.command pre_stop.user pre_stop.working_dir pre_stop.environment", HONOURED, HONOURED),
    Row("pre_stop.privileged", NAMED, NAMED, "the command runs without further rights"),
    Row("stop_signal stop_grace_period", HONOURED, HONOURED),
)

_NETWORK = (
    Row("hostname domainname container_name links dns_search dns_opt", HONOURED, HONOURED),
    Row("extra_hosts", HONOURED, HONOURED, "`host-gateway` is an address to which no route leads"),
    Row("networks", HONOURED, HONOURED, "all are one network, so the key is named if two services share none"),
    Row("networks.*.aliases networks.*.ipv4_address", HONOURED, HONOURED, "`sim` refuses several addresses"),
    Row("networks.*.priority networks.*.gw_priority", NO_EFFECT, NO_EFFECT),
    Row("networks.*.interface_name", NAMED, NAMED, harmless=("eth0",)),
    Row(
        "mac_address networks.*.mac_address networks.*.ipv6_address networks.*.link_local_ips networks.*.driver_opts",
        NAMED,
        NAMED,
    ),
    Row("ports expose", NO_EFFECT, NO_EFFECT, "the clients are inside the network, and no port is published"),
    Row("dns external_links", NAMED, NAMED, "only the project's own names resolve"),
    Row(
        "network_mode",
        REFUSED,
        REFUSED,
        "gives the service no network of its own for faults to hit",
        "write `network_mode: bridge` and reach other services by their names",
        harmless=("bridge", "default"),
        override="network_mode: bridge",
    ),
)

_FILES = (
    Row("volumes volumes.source volumes.target volumes.read_only", HONOURED, HONOURED, "some binds are refused"),
    Row(
        "volumes.type",
        HONOURED,
        REFUSED,
        "is a type of mount that the simulator lacks",
        "mount a volume or a bind",
        harmless=("volume", "bind", "tmpfs"),
    ),
    Row("volumes.volume volumes.volume.nocopy volumes.volume.subpath", BY_COMPOSE, HONOURED),
    Row("volumes.image", BY_COMPOSE, NO_EFFECT),
    Row("volumes.bind volumes.consistency volumes.volume.labels", NO_EFFECT, NO_EFFECT),
    Row("read_only shm_size volumes.tmpfs volumes.tmpfs.size volumes.tmpfs.mode", BY_COMPOSE, HONOURED),
    Row("tmpfs", BY_COMPOSE, HONOURED, "of its options, `sim` has `size`, `mode` and `ro`"),
    Row("configs configs.source configs.target secrets secrets.source secrets.target", BY_COMPOSE, HONOURED),
    Row("configs.mode secrets.mode", BY_COMPOSE, HONOURED, "as under Compose, a `file` keeps its own mode"),
    Row(
        "configs.uid configs.gid secrets.uid secrets.gid",
        BY_COMPOSE,
        NAMED,
        "on `sim`, each file belongs to the process that asks",
    ),
    Row(
        "volumes_from",
        REFUSED,
        REFUSED,
        "hides which volumes the service has, so a run cannot replace them",
        "name them under `volumes` and write `volumes_from: !reset []`",
        override="volumes_from: !reset []",
    ),
)

_LIMITS = (
    Row("cpus cpuset cpu_shares cpu_quota cpu_period cpu_rt_period cpu_rt_runtime", BY_COMPOSE, NAMED),
    Row("mem_limit mem_reservation mem_swappiness memswap_limit oom_kill_disable oom_score_adj", BY_COMPOSE, NAMED),
    Row("deploy.resources pids_limit ulimits sysctls blkio_config storage_opt", BY_COMPOSE, NAMED),
    Row("cap_add cap_drop security_opt userns_mode runtime", BY_COMPOSE, NAMED),
    Row("cgroup cgroup_parent device_cgroup_rules gpus", BY_COMPOSE, NAMED),
    Row("cpu_count cpu_percent credential_spec isolation", BY_COMPOSE, NO_EFFECT, "they are for Windows"),
    Row(
        "pid ipc uts",
        REFUSED,
        REFUSED,
        "is shared, and each node must live and die alone",
        "write `{key}: !reset null`",
        harmless=("private", "shareable", "none"),
        override="{key}: !reset null",
    ),
    Row(
        "privileged",
        REFUSED,
        REFUSED,
        "lets the service reach this machine's disks and network",
        "write `privileged: false` and add what it needs by `cap_add`",
        override="privileged: false",
    ),
    Row(
        "devices",
        REFUSED,
        REFUSED,
        "are this machine's own, and a run cannot copy them",
        "write `devices: !reset []`",
        override="devices: !reset []",
    ),
    Row("use_api_socket", REFUSED, REFUSED, "lets the service start containers that no fault reaches", LEAVE_OUT),
)

_NETWORKS = (
    Row("name ipam ipam.config ipam.config.subnet", HONOURED, HONOURED),
    Row("internal attachable labels", NO_EFFECT, NO_EFFECT, "no route leads out of any network"),
    Row("driver ipam.driver", NAMED, NAMED, harmless=("bridge", "default")),
    Row("external driver_opts enable_ipv6 ipam.options", NAMED, NAMED),
    Row("ipam.config.ip_range ipam.config.gateway ipam.config.aux_addresses", NAMED, NAMED),
    Row("enable_ipv4", NAMED, NAMED, harmless=(True,)),
)

_VOLUMES = (
    Row("name labels", NO_EFFECT, NO_EFFECT),
    Row("external driver_opts", NAMED, NAMED, "each run begins with new, empty volumes"),
    Row("driver", NAMED, NAMED, harmless=("local",)),
)

_SECRETS = (
    Row("file environment", BY_COMPOSE, HONOURED),
    Row("name labels", NO_EFFECT, NO_EFFECT),
    Row("external driver driver_opts template_driver", BY_COMPOSE, NAMED, "they are for Docker Swarm"),
)

_CONFIGS = (
    Row("file environment content", BY_COMPOSE, HONOURED),
    Row("name labels", NO_EFFECT, NO_EFFECT),
    Row("external template_driver", BY_COMPOSE, NAMED, "they are for Docker Swarm"),
)


class Section(NamedTuple):
    title: str
    prefix: str
    rows: tuple[Row, ...]


TABLE = (
    Section("The top level", "", _PROJECT),
    Section("A service's image and program", SERVICE, _PROGRAM),
    Section("A service's start and stop", SERVICE, _LIFE),
    Section("A service's network", SERVICE, _NETWORK),
    Section("A service's files", SERVICE, _FILES),
    Section("A service's limits and rights", SERVICE, _LIMITS),
    Section("A network", "networks.*.", _NETWORKS),
    Section("A volume", "volumes.*.", _VOLUMES),
    Section("A secret", "secrets.*.", _SECRETS),
    Section("A config", "configs.*.", _CONFIGS),
)

ROWS = {section.prefix + key: row for section in TABLE for row in section.rows for key in row.keys.split()}
"""By paths, such as "services.*.deploy.replicas"."""
PARENTS = {path.rpartition(".")[0] for path in ROWS}
"""The paths whose own keys have rows."""


def is_for_compose(key: str) -> bool:
    """Whether Compose gets this key of a service in a run.  If a refused key has come so far, its value is harmless."""
    row = ROWS.get(SERVICE + key)
    return row is None or row.docker in (BY_COMPOSE, REFUSED)
