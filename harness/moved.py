"""Keeps the import paths of the releases working.  An old path gives the same module object as the new one."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from functools import partial
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType

MODULES = {
    "harness.acknowledged": "harness.adapters.mesh.acknowledged",
    "harness.backend": "harness.backends.backend",
    "harness.backends.docker.vigil": "harness.backends.docker.watcher",
    "harness.backends.real.hearing": "harness.backends.real.event_poller",
    "harness.bench_docker": "harness.bench.docker",
    "harness.bench_local": "harness.bench.local",
    "harness.bench_quorum": "harness.bench.quorum",
    "harness.bench_relay": "harness.bench.relay",
    "harness.bench_set_full": "harness.bench.set_full",
    "harness.bench_transport": "harness.bench.transport",
    "harness.bounds": "harness.plan.bounds",
    "harness.campaign": "harness.plan.campaign",
    "harness.claim": "harness.plan.claim",
    "harness.clients": "harness.run.clients",
    "harness.compiler": "harness.plan.compiler",
    "harness.deadline": "harness.adapters.mesh.deadline",
    "harness.docker": "harness.backends.docker",
    "harness.doctor": "harness.diagnose.doctor",
    "harness.execution": "harness.run.execution",
    "harness.header": "harness.run.header",
    "harness.local": "harness.backends.local",
    "harness.mutants": "harness.diagnose.mutants",
    "harness.network": "harness.plan.network",
    "harness.plan.deadline": "harness.adapters.mesh.deadline",
    "harness.plan.rounds": "harness.adapters.mesh.rounds",
    "harness.real": "harness.backends.real",
    "harness.recorder": "harness.run.recorder",
    "harness.render": "harness.explain.render",
    "harness.rounds": "harness.adapters.mesh.rounds",
    "harness.run.acknowledged": "harness.adapters.mesh.acknowledged",
    "harness.run.hlog": "harness.adapters.mesh.hlog",
    "harness.runner": "harness.run.runner",
    "harness.simulator": "harness.backends.simulator",
    "harness.store": "harness.run.store",
    "harness.stored_plan": "harness.plan.stored_plan",
    "harness.sweep": "harness.search.sweep",
    "harness.tools.all_campaigns": "harness.search.all_campaigns",
    "harness.tools.canary": "harness.diagnose.canary",
    "harness.tools.check_subject": "harness.diagnose.check_subject",
    "harness.tools.completion": "harness.completion",
    "harness.tools.corpus": "harness.search.corpus",
    "harness.tools.doctor": "harness.diagnose.doctor",
    "harness.tools.event_words": "harness.explain.event_words",
    "harness.tools.judge": "harness.search.judge",
    "harness.tools.mutant_sizes": "harness.diagnose.mutant_sizes",
    "harness.tools.mutants": "harness.diagnose.mutants",
    "harness.tools.night": "harness.nightly.night",
    "harness.tools.progress": "harness.progress",
    "harness.tools.render": "harness.explain.render",
    "harness.tools.show": "harness.explain.show",
    "harness.tools.shrink": "harness.search.shrink",
    "harness.tools.smallest": "harness.search.smallest",
    "harness.tools.sweep": "harness.search.sweep",
    "harness.tools.ticks_table": "harness.explain.ticks_table",
    "harness.tools.timed_sweep": "harness.search.timed_sweep",
    "harness.tools.workers": "harness.search.workers",
    "harness.versions": "harness.run.versions",
    "harness.workloads": "harness.plan.workloads",
}
"""The new path of each module or package."""
EMPTIED = ("harness.tools",)
NAMES = {
    "harness.adapters.mesh.rounds": dict.fromkeys(
        ("MODES", "ROUNDS_MAX", "rounds_sample"), "harness.adapters.mesh.rounds_sampler"
    ),
    "harness.backends.backend": {"Ask": "harness.backends.backend:Op", "Evidence": "faults.fault:Proof"},
    "harness.backends.docker.watcher": {"Vigil": "harness.backends.docker.watcher:ContainerWatcher"},
    "harness.backends.real.event_poller": {"Hearing": "harness.backends.real.event_poller:EventPoller"},
    "harness.backends.real.node_states": {"CLOCK_ERROR_NS": "harness.backends.real.clocks"},
    "harness.commands": {
        **dict.fromkeys(
            ("sweep", "timed_sweep", "campaigns", "nightly", "list_campaigns", "mutants", "mutant_sizes"),
            "harness.search_commands",
        ),
        **dict.fromkeys(("init", "clean", "doctor", "completion", "check_subject", "bench"), "harness.setup_commands"),
    },
    "harness.diagnose.mutants": dict.fromkeys(
        ("ENDING_S", "PROCESSES", "TIMEOUT_S", "marks"), "harness.diagnose.launcher"
    ),
    "harness.node_class": {"NOT_THEIRS": "harness.watchdog.detect"},
    "harness.plan.bounds": {"RETURNS": "harness.adapters.mesh.header", "quorum_entry": "harness.adapters.mesh.header"},
    "harness.plan.check": {"SAMPLED": "harness.adapters.mesh.deadline"},
    "harness.plan.load": {"plan_digests": "harness.adapters.mesh.digests"},
    "harness.run.clients": {"Request": "harness.run.clients:Batch", "Survey": "harness.run.observer"},
    "harness.run.execution": {"Outcome": "harness.run.execution:Result", "lacking": "harness.run.fit"},
    "harness.run.header": {
        "REGISTRY": "harness.adapters.mesh.header",
        "telemetry_schema": "harness.adapters.mesh.header",
    },
    "harness.run.runner": {
        "DEADLINE_GRACE": "harness.run.observer",
        "OBSERVER": "harness.run.observer",
        "QUIESCE_POLLS_AN_INTERVAL": "harness.adapters.mesh.digests",
    },
    "harness.run.where": {
        "SIMULATOR": "harness.run.fit",
        "Where": "harness.run.fit",
        "needs": "harness.run.fit",
        "possible": "harness.run.fit",
    },
    "harness.nightly.night": {"ENDING_S": "harness.nightly.night_laws", "LAWS_SAID": "harness.nightly.night_laws"},
    "harness.search.shrink": {
        "SHRINK_BADLY": "harness.explain.schedule",
        "size": "harness.explain.schedule",
        "targets": "harness.explain.schedule",
    },
    "harness.search.smallest": {
        "EVENTS_SHOWN": "harness.explain.schedule",
        "fingerprint": "harness.explain.schedule",
        "schedule_lines": "harness.explain.schedule",
    },
    "harness.search.sweep": {
        "FIGURES": "harness.search.seed",
        "SeedResult": "harness.search.seed",
        "run_seed": "harness.search.seed",
    },
}
"""For each module, the names that it has lost: their new module, and after a colon their new name."""
CONSTANTS: dict[str, dict[str, object]] = {
    "harness.backends.local.processes": {"SESSION_FIELD": 3, "RESIDENT_FIELD": 21},
    "harness.nightly.night": {
        "INTERRUPTED": (2, -2),
        "INTERRUPTS_MAX": 6,
        "RUN_PYTEST": "import pytest, signal as s, sys; s.signal(2, s.default_int_handler); sys.exit(pytest.main())",
    },
}
"""Released constants that no code uses."""


class Finder:
    """An entry of `sys.meta_path`."""

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        if not name.startswith("harness."):
            return None
        if name in EMPTIED:
            return ModuleSpec(name, None, is_package=True)
        for old, new in MODULES.items():
            if f"{name}.".startswith(f"{old}."):
                return ModuleSpec(name, _Alias(name, new + name.removeprefix(old)))
        spec = PathFinder.find_spec(name, path) if name in NAMES or name in CONSTANTS else None
        if spec is None or spec.origin is None:
            return None
        spec.loader = _WithOldNames(name, spec.origin)
        return spec


class _Alias(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        sys.modules[self.name] = import_module(self.path)


class _WithOldNames(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        vars(module).update(CONSTANTS.get(self.name, {}), __getattr__=partial(_old_name, self.name))


def _old_name(module: str, name: str) -> object:
    if name not in NAMES.get(module, {}):
        raise AttributeError(f"module '{module}' has no attribute '{name}'")
    home, _, new_name = NAMES[module][name].partition(":")
    return getattr(import_module(home), new_name or name)
