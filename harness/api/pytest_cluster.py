"""The fixture `knhk_cluster`."""

from __future__ import annotations

from contextlib import ExitStack
from types import TracebackType
from typing import Any

import msgspec
import pytest

from harness.api.cluster import Cluster
from harness.api.pytest_plugin import require_backend, store_of, where_of_options
from harness.api.pytest_projects import project_of
from harness.run.records.store import safe_name
from harness.search.seeds.result_builder import seed_result
from harness.search.summary.coverage import Coverage
from harness.support.errors import Unsupported
from harness.support.output import plain

__tracebackhide__ = True
NAME_CHARACTERS_MAX = 120


class Clusters:
    """The clusters of one test.  At its end, each is checked, unless the test has ended it or has failed."""

    def __init__(self, item: pytest.Item) -> None:
        self._item = item
        self._clusters: list[Cluster] = []
        self._stack = ExitStack()

    def make(self, nodes: int = 4, **options: Any) -> Cluster:
        config = self._item.config
        where = where_of_options(config, path=self._item.path)
        if not {"subject", "backend"} & options.keys():
            require_backend(config, where)
        defaults = {
            "name": safe_name(self._item.name)[:NAME_CHARACTERS_MAX],
            "seed": config.getoption("--knhk-seed"),
            "subject": where.subject.file,
            "backend": where.backend,
            "store": store_of(config, self._item.path),
        }
        self._clusters.append(self._stack.enter_context(Cluster(nodes, **(defaults | options))))
        return self._clusters[-1]

    def close(self) -> None:
        self._stack.close()

    def __enter__(self) -> None:
        pass

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            self._stack.__exit__(kind, error, trace)
        finally:
            coverage = Coverage()
            for cluster in self._clusters:
                if cluster.result is not None and not isinstance(error, Unsupported):
                    coverage.add(self._item.name, cluster.where, seed_result(cluster.result, None, []))
            if isinstance(error, Unsupported):
                coverage.skip(self._item.name, where_of_options(self._item.config, path=self._item.path), str(error))
            vars(self._item)["knhk_project"] = str(project_of(self._item.config, self._item.path).root or "")
            vars(self._item)["knhk_coverage"] = msgspec.json.encode(coverage).decode()
        if isinstance(error, Unsupported):
            pytest.skip(plain(str(error)))
