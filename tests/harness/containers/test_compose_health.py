"""Health checks keep Docker's times.  The projects here start in virtual time, with containers that are functions."""

import asyncio
import time
from contextlib import closing
from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from harness.backends.containers.compose import control, health_monitor
from harness.backends.containers.compose.control import ComposeControl
from harness.backends.containers.compose.health_check import Health, HealthCheck, health_check
from harness.backends.containers.container import Executed
from harness.backends.local.processes import Process
from harness.backends.namespaces import control as adapter_control
from harness.subjects.compose.project import Container
from harness.support.errors import NotReady

OLD_ENGINE, NEW_ENGINE = "1.41", "1.46"
SECOND = 10**9


def test_each_setting_is_the_services_or_else_its_images_or_else_dockers():
    image = {"Healthcheck": {"Test": ["CMD", "echo", "$$"], "Interval": 7 * SECOND, "Timeout": SECOND, "Retries": 9}}

    def check(own, api_version=NEW_ENGINE):
        return health_check({"healthcheck": own}, image, api_version=api_version)

    assert check({"interval": "0s"}) == HealthCheck(["echo", "$$"], 7, 1, 0, 5, 9)
    own = {"test": ["CMD-SHELL", "echo $$A"], "timeout": "1.5s", "start_period": "1h1m30s", "start_interval": "250ms"}
    assert check(own) == HealthCheck(["/bin/sh", "-c", "echo $A"], 7, 1.5, 3690, 0.25, 9)
    assert check({"start_period": "1m0s"}, OLD_ENGINE).start_interval_s == 7
    assert check({"disable": True}) is check({"test": ["NONE"]}) is None
    assert health_check({}, {}, api_version=NEW_ENGINE) is None
    plain = health_check({"healthcheck": {"test": ["CMD", "true"]}}, {}, api_version=NEW_ENGINE)
    assert plain == HealthCheck(["true"], 30, 30, 0, 5, 3)


def test_failures_count_only_after_the_start_period_and_an_interval_begins_when_a_check_ends():
    health = Health(HealthCheck(["ping"], interval_s=10, start_period_s=7, start_interval_s=2, retries=2), 100)
    begins = []
    while not health.is_unhealthy:
        begins.append(health.due_at)
        health.record(Executed(1, ""), begun_at=health.due_at, ended_at=health.due_at + 1)
    assert begins == [102, 105, 108, 119]


class VirtualLoop(asyncio.SelectorEventLoop):
    """It skips each wait, and runs at once what would go to a thread."""

    now = 0.0

    def __init__(self):
        super().__init__()
        select = self._selector.select

        def skip(timeout):
            self.now += timeout
            return select(0)

        self._selector.select = skip

    def time(self):
        return self.now

    def run_in_executor(self, executor, function, *arguments):
        result = self.create_future()
        result.set_result(function(*arguments))
        return result


class Project:
    """A db with a health check, and an app.  `passes` says whether the check passes at a time."""

    def __init__(self, loop, check, passes, *, depends, load="app", answers_from=0, job_code=0):
        self.checked_at, self.launched_at = [], {}
        self._loop, self._passes, self._job_code = loop, passes, job_code
        depends_on = {"db": {"condition": "service_healthy", **depends}} if depends is not None else {}
        specs = {"db": {}, "app": {"depends_on": depends_on}, "job": {}}
        self.members = [Container(name, name, 1, "" if name == "job" else name, spec) for name, spec in specs.items()]
        self.started = {}
        services = Mock(members=self.members, started=self.started, launch=self.launch, health_check={0: check}.get)
        services.is_job = lambda number: number == 2
        machines = Mock(processes={}, present=(0, 1), subjects=[Mock(start_s=30)] * 2)
        machines.run = machines.processes.__setitem__
        machines.plan = Mock(cluster=Mock(nodes=2), operation_timeout_ns=SECOND)
        machines.home.return_value = Mock(__truediv__=lambda *_: Mock(exists=lambda: False))
        self.control = ComposeControl(machines, Mock(), Mock(start_s=30), services)
        loaded = list(specs).index(load)
        self.control._idle, self.control._clients = {1 - loaded}, {loaded: Mock(methods=())}
        self.control.install = self.control._open_client = AsyncMock()
        self.control.invoke = AsyncMock(side_effect=lambda *_: Mock(error="down" if loop.now < answers_from else None))

    def launch(self, number, on_restart):
        self.launched_at[self.members[number].name] = round(self._loop.now)
        self.started[number] = SimpleNamespace(
            containers=[SimpleNamespace(execute=self._execute)],
            started_at=self._loop.now,
            restarts=0,
            start_awaits=None,
            lost=None,
            is_running=lambda: True,
            up_for_s=lambda: 1.0,
            exit_code=lambda: self._job_code if number == 2 else None,
            trim_log=list,
            log_tail=list,
            failed_start=partial(Process.failed_start, SimpleNamespace(last_words=str, log_tail=list)),
        )
        return self.started[number]

    def _execute(self, command, timeout_s):
        self.checked_at.append(round(self._loop.now))
        return Executed(0 if self._passes(self._loop.now) else 1, "no response")

    def start(self):
        """Return the second in which the load could begin."""
        self._loop.run_until_complete(self.control.start())
        self.control.readiness.is_up = True
        return round(self._loop.now)

    def wait(self, seconds):
        self._loop.run_until_complete(asyncio.sleep(seconds))

    def is_ready(self):
        return self._loop.run_until_complete(self.control._why_not_ready(0)) is None


@pytest.fixture
def project(monkeypatch):
    with closing(VirtualLoop()) as loop:
        for module in (control, health_monitor, adapter_control):
            monkeypatch.setattr(module, "time", Mock(time, monotonic=loop.time))
        monkeypatch.setattr(health_monitor, "LOOK_EVERY_S", 0.125)
        calls = Mock(ready_reads=lambda *_: [Mock()], nodes_to_set_up=lambda *_: [])
        monkeypatch.setattr(adapter_control, "adapter_calls", calls)
        adapter_control.warn_once.cache_clear()
        yield lambda passes, settings, **more: Project(loop, HealthCheck(["ping"], **settings), passes, **more)
        for task in asyncio.all_tasks(loop):
            task.cancel()
        loop.run_until_complete(asyncio.sleep(0))


def like_postgres(now):
    """A temporary server answers for some seconds, and then the real one."""
    return 1 < now < 4 or now > 6


def never(now):
    return False


def test_a_service_does_not_start_on_the_temporary_server_of_its_database(project):
    shop = project(like_postgres, {"interval_s": 10}, depends={})
    assert (shop.start(), shop.checked_at, shop.launched_at["app"]) == (10, [10], 10)


def test_the_wait_outlasts_start_s_while_compose_would_wait(project):
    shop = project(lambda now: now > 70, {}, depends={})
    assert (shop.start(), shop.checked_at) == (90, [30, 60, 90])


def test_an_unhealthy_dependency_ends_the_start_but_not_before_start_s(project):
    shop = project(never, {"interval_s": 8, "retries": 1}, depends={})
    with pytest.raises(NotReady, match=r"db is not ready after 30 s .* exit 1: no response"):
        shop.start()
    assert shop.checked_at == [8, 16, 24] and "app" not in shop.launched_at


def test_an_optional_dependency_is_awaited_until_it_is_unhealthy(project):
    shop = project(never, {"interval_s": 2}, depends={"required": False})
    shop.start()
    assert shop.launched_at["app"] == 6


def test_a_failed_job_ends_the_start(project):
    with pytest.raises(NotReady, match=r"job ended while starting \(exit 2\)"):
        project(like_postgres, {}, depends={}, job_code=2).start()


def test_the_load_waits_for_a_check_on_which_no_service_depends(project):
    shop = project(like_postgres, {"interval_s": 10}, depends=None)
    assert (shop.start(), shop.checked_at, shop.launched_at["app"]) == (10, [10], 0)


@pytest.mark.parametrize(("interval_s", "begins_at"), [(12, 24), (3600, 0)])
def test_such_a_check_never_stops_the_start(project, capsys, interval_s, begins_at):
    shop = project(never, {"interval_s": interval_s}, depends=None)
    assert shop.start() == begins_at and shop.is_ready()
    assert "does not wait longer for db" in capsys.readouterr().err


def test_a_node_whose_client_is_answered_is_checked_at_once_and_its_start_period_counts(project):
    settings = {"interval_s": 100, "start_period_s": 100, "start_interval_s": 100}
    shop = project(like_postgres, settings, depends=None, load="db", answers_from=40)
    assert (shop.start(), shop.checked_at) == (40, [40])


def test_a_restart_begins_the_checks_anew(project):
    shop = project(like_postgres, {"interval_s": 10}, depends={})
    shop.start()
    shop.wait(50)
    assert shop.is_ready()
    shop.launch(0, None)
    shop.wait(9)
    assert not shop.is_ready()
    shop.wait(2)
    assert shop.is_ready() and shop.checked_at == [10, 70]
