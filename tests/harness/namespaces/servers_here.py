import shutil
from pathlib import Path

import pytest

from harness.backends.namespaces.doctor import namespaces
from harness.fit.fit import RunTarget, plan_for
from harness.fit.runnable.abilities import skipped_faults
from harness.fit.runnable.obstacles import plan_obstacles
from harness.plan.campaign import parse_campaign
from harness.run.execution import execute
from harness.subjects.subject import read_subject

needs_namespaces = pytest.mark.real_nodes(problem=None if namespaces().ok else namespaces().seen)


def a_server(directory, *, toml="", code=""):
    """Write the flooding set as a subject.  `code` may replace parts of its adapter."""
    shutil.copy(Path(__file__).with_name("flooding_set.py"), directory)
    (directory / "adapter.py").write_text(f"from flooding_set import *\n{code}")
    (directory / "subject.toml").write_text(f'name = "set"\nadapter = "adapter.py"\ntypes = ["gset"]\n{toml}')
    return read_subject(directory / "subject.toml")


def run(subject, faults="", *, nodes=3, seconds=1.5, deadline_s=20, backend="local", more="", repeat=True):
    text = f"""
    name = "x"
    shows = "servers"
    cluster = {{ nodes = {nodes}, deadline_s = {deadline_s} }}
    load = {{ duration_s = {seconds} }}
    workloads = [{{ type = "gset", rate = 40 }}]
    faults = [{faults}]
    {more}
    """
    plan = plan_for(parse_campaign(text.encode(), source="x"), 0, RunTarget(backend, subject), source="x")
    assert plan_obstacles(plan, backend, subject) == skipped_faults(plan, backend, subject) == []
    return execute(plan, backend=backend, subject=subject, repeat=repeat)
