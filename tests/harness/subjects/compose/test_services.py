"""Services become roles and jobs, the subject's file overrules each guess, and campaigns fit the result."""

import pytest

from faults.kinds.kill import Kill
from harness.backends import registry
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.bundled import bundled
from harness.plan.campaign import read_campaign
from harness.subjects.adapter.cluster import cluster_of
from harness.subjects.subject import default_backend
from harness.support.errors import BadInput
from tests.harness.subjects.compose.projects import SHOP, service


def roles_of(subject):
    return {role: [node.name for node in subject.compose_project.of_role(role)] for role in subject.roles}


def loaded(subject):
    return [role.name for role in subject.layout if role.load]


def jobs_of(subject):
    return [job.name for job in subject.compose_project.jobs]


def test_a_shop_has_its_database_first_its_load_on_the_api_and_a_job(subject_of):
    subject = subject_of(SHOP)
    assert [node.name for node in subject.compose_project.nodes] == ["redis", "worker-1", "worker-2", "api"]
    assert [(role.name, role.nodes) for role in subject.layout] == [("redis", (0,)), ("worker", (1, 2)), ("api", (3,))]
    assert (loaded(subject), jobs_of(subject)) == (["api"], ["schema"])
    assert default_backend(subject) == "docker"


@pytest.mark.parametrize(
    ("services", "more", "roles"),
    [
        ({"n1": "a", "n10": "a", "n2": "a"}, "", {"n": ["n1", "n2", "n10"]}),
        ({"node-a": "a:1", "node-b": "a:2"}, "", {"node": ["node-a", "node-b"]}),
        ({"pd": "host:5000/a", "pd_2": "host:5000/a"}, "", {"pd": ["pd", "pd_2"]}),
        ({"db1": "postgres", "db2": "mysql"}, "", {"db1": ["db1"], "db2": ["db2"]}),
        ({"db1": "postgres", "db2": "mysql"}, "[roles.db]", {"db": ["db1", "db2"]}),
        ({"s3": "a", "my.app": "a", "2fa": "a"}, "", {"s3": ["s3"], "my-app": ["my.app"], "service-2fa": ["2fa"]}),
        ({"r-master": "a", "r-replica": "a"}, "", {"r-master": ["r-master"], "r-replica": ["r-replica"]}),
        ({"r-master": "a", "r-replica": "a"}, "[roles.r]", {"r": ["r-master", "r-replica"]}),
        ({"api": "a", "api-docs": "a"}, "[roles.api]", {"api": ["api"], "api-docs": ["api-docs"]}),
        ({"n1": "a", "n2": "a", "n3": "a"}, "[roles.n1]", {"n1": ["n1"], "n": ["n2", "n3"]}),
    ],
)
def test_services_are_one_role_if_they_are_alike_or_a_table_says_so(subject_of, services, more, roles):
    assert roles_of(subject_of({name: service(image) for name, image in services.items()}, more)) == roles


def test_one_image_with_two_programs_makes_two_roles_and_no_copies_make_none(subject_of):
    services = {"app1": service(command=["serve"]), "app2": service(command=["work"]), "spare": service(scale=0)}
    assert roles_of(subject_of(services)) == {"app1": ["app1"], "app2": ["app2"]}


@pytest.mark.parametrize(
    "others",
    [
        {"front": service(port=80), "worker": service(after=["front"])},
        {"front": service(port=80, after=["app"]), "app": service(after=["db"]), "db": service(port=5432)},
        {"front": service(port=80, environment={"URL": "postgres://db:5432/x", "A": None}), "db": service(port=5432)},
        {"front": service(port=80, build={"context": "."}), "db": service(port=5432)},
        {"front": service(port=5432), "admin": service("dpage/pgadmin4:8", port=80, after=["front"])},
        {"front": service(port=80), "frontend": service(port=3000, after=["front"])},
        {"front": service(after=["db"]), "db": service()},
    ],
)
def test_the_outermost_service_with_a_port_takes_the_load(subject_of, others):
    assert loaded(subject_of(others)) == ["front"]


def test_tables_overrule_the_guess_of_the_load(subject_of):
    assert loaded(subject_of(SHOP, "[roles.redis]")) == ["redis"]
    assert loaded(subject_of(SHOP, "[roles.redis]\nload = false")) == ["api"]
    assert loaded(subject_of(SHOP, "[roles.api]\nload = false")) == ["worker"]


def test_a_dashboard_gets_no_faults_unless_it_has_a_table_or_is_alone(subject_of):
    watched = SHOP | {"grafana": service("grafana/grafana", port=3000)}
    assert subject_of(watched).roles["grafana"].faults == ()
    assert "kill" in subject_of(watched, "[roles.grafana]").roles["grafana"].faults
    assert "kill" in subject_of({"grafana": watched["grafana"]}).roles["grafana"].faults


def test_a_job_is_awaited_or_listed_or_named_like_one(subject_of):
    services = SHOP | {
        "redis-init": service(after=["redis"]),
        "buckets": service(),
        "seed": service(),
        "setup-wizard": service(port=81),
        "order-creator": service(restart="always"),
    }
    assert jobs_of(subject_of(services)) == ["redis-init", "schema"]
    assert jobs_of(subject_of(services, 'jobs = ["buckets"]\n[roles.redis-init]')) == ["buckets", "schema"]


def test_only_a_volume_that_no_other_node_mounts_can_lose_power(subject_of, tmp_path):
    (tmp_path / "settings").touch()
    services = {
        "own": service(volume="own"),
        "job-shares": service(volume="own"),
        "anonymous": service(scale=2, volumes=[{"type": "volume", "target": "/data"}]),
        "directory": service(volumes=[{"type": "bind", "source": str(tmp_path / "data")}]),
        "copies": service(volume="shared", scale=2),
        "file": service(volumes=[{"type": "bind", "source": str(tmp_path / "settings")}]),
        "reader": service(volumes=[{"type": "volume", "source": "other", "read_only": True}]),
        "memory": service(volumes=[{"type": "tmpfs", "target": "/data"}]),
    }
    layout = subject_of(services, 'jobs = ["job-shares"]').layout
    assert {role.name for role in layout if role.allows("power-loss")} == {"own", "anonymous", "directory"}


@pytest.mark.parametrize(
    ("more", "place", "word"),
    [
        ("[roles.web]", "roles.web", "api, redis, schema, worker"),
        ("[roles.schema]", "roles.schema", "is a job"),
        ('jobs = ["web"]', "jobs", "is no service"),
        ("[roles.worker]\nnodes = 5", "roles.worker.nodes", "deploy.replicas"),
        ('[roles.api]\nfaults = ["power-loss"]', "roles.api.faults", "no volume of its own"),
        ('image = "app"', "image", "beside compose"),
        ("nodes = 3", "nodes", "beside compose"),
        ('jobs = ["api", "redis", "worker"]', "compose", "no service that keeps running"),
    ],
)
def test_a_file_that_contradicts_the_project_is_refused(subject_of, more, place, word):
    with pytest.raises(BadInput) as raised:
        subject_of(SHOP, more)
    assert (raised.value.source, raised.value.place) == ("subject.toml", place)
    assert word in raised.value.problem


def bind(source, **keys):
    return {"volumes": [{"type": "bind", "source": source, "target": "/mnt", **keys}]}


@pytest.mark.parametrize(
    "keys",
    [
        {"network_mode": "host"},
        {"network_mode": "service:redis"},
        {"pid": "host"},
        {"ipc": "service:redis"},
        {"volumes_from": ["redis"]},
        {"privileged": True},
        {"devices": [{"source": "/dev/sdb", "target": "/dev/sdb"}]},
        {"use_api_socket": True},
        bind("/var/run/docker.sock", read_only=True),
        bind("/var/run", read_only=True),
        bind("/", read_only=True),
        bind("/sys/fs/cgroup"),
    ],
)
@pytest.mark.parametrize("name", ["api", "schema"])
def test_what_would_leave_the_cluster_is_refused_with_its_service_and_key(subject_of, name, keys):
    with pytest.raises(BadInput) as raised:
        subject_of(SHOP | {name: SHOP[name] | keys})
    assert (raised.value.source, raised.value.place) == ("compose.yaml", f"services.{name}.{next(iter(keys))}")


def test_ordinary_keys_are_not_refused(subject_of):
    keys = {"network_mode": "bridge", "ipc": "private", "privileged": False, "cap_add": ["IPC_LOCK"]}
    assert loaded(subject_of({"api": service(**keys, **bind("/sys/fs/cgroup", read_only=True))})) == ["api"]


def plan_of(subject, campaign, backend="docker"):
    return plan_for(read_campaign(bundled()[campaign]), 0, RunTarget(backend, subject), source=campaign)


def test_processes_of_this_machine_cannot_run_a_compose_project(subject_of, monkeypatch):
    monkeypatch.setattr(registry, "obstacle_here", lambda backend, subject: None)  # also where no engine runs
    subject = subject_of(SHOP)
    [reason] = plan_obstacles(plan_of(subject, "opening-race", "local"), "local", subject)
    assert "--backend sim or docker" in reason


def kills_of(plan):
    return {fault.fault.disk: fault.fault.nodes for fault in plan.faults if isinstance(fault.fault, Kill)}


def test_the_opening_cuts_the_power_of_the_database_and_kills_the_others(subject_of):
    plan = plan_of(subject_of(SHOP), "opening-power-loss")
    if "a kill instead of a power loss" in " ".join(plan.fitted):
        pytest.skip("this machine has no disk images")
    assert kills_of(plan) == {"lose-unsynced": (0,), "keep": (1, 2, 3)}


def test_the_opening_kills_a_project_without_volumes(subject_of):
    plan = plan_of(subject_of({"api": service(port=80), "redis": service("redis")}), "opening-power-loss")
    assert (kills_of(plan), plan.unsuited) == ({"keep": (0, 1)}, "")


def test_a_client_knows_the_containers_by_their_names(subject_of, tmp_path):
    api = cluster_of(4, (), tmp_path, None, {}, roles=subject_of(SHOP).layout)[3]
    assert (api.name, api.role) == ("api", "api")
    assert [node.name for node in api.of_role("worker")] == ["worker-1", "worker-2"]
