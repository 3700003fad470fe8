"""Which tests pytest runs in a checkout.

`--part` selects among five parts, which together have all tests:

    quick        what `make test` runs: the tests that are in no other part, and those with the mark `smoke`
    slow         the tests without real nodes that tests/slow.txt lists; see tests/timing.py
    real         the tests with real nodes as processes
    containers   the tests that need a Docker engine
    nightly      the tests with the mark `nightly`, whatever their nodes; see tests/further_cases.py

A test with the mark `smoke` leaves `slow` and `real`.  It stays in `containers`, because `make test` starts no engine.

A test has real nodes if it has the mark `real_nodes` or `containers`.  Most such tests need no mark of their own:
`needs_namespaces`, `needs_toxiproxy` and `needs_docker` are these marks, and a parameter `backend` of "local" or
"docker" counts, too.  A test that lacks its mark is not lost.  It runs in `quick` or in `slow`.
"""

import pytest

PARTS = ("quick", "slow", "real", "containers", "nightly")
OPTIONS_THAT_NAME_TESTS = ("file_or_dir", "keyword", "markexpr", "lf")


def pytest_addoption(parser: pytest.Parser) -> None:
    meaning = "run only this part of the tests; no effect beside a path, -k, -m or --lf"
    parser.addoption("--part", action="append", choices=PARTS, help=meaning)
    parser.addoption("--record-slow", action="store_true", help="write which of these tests are slow to tests/slow.txt")
    parser.addoption("--brief-reports", action="store_true", help="with -n: report only the call of a test that passes")


def pytest_itemcollected(item: pytest.Item) -> None:
    """Complete the marks of a test, before `-m` reads them."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    if parameters.get("backend") in ("local", "docker") or item.get_closest_marker("containers"):
        item.add_marker("real_nodes")
    for mark in [*item.iter_markers("real_nodes"), *item.iter_markers("containers")]:
        if problem := mark.kwargs.get("problem"):
            item.add_marker(pytest.mark.skip(reason=problem))


@pytest.hookimpl(tryfirst=True)  # tests/conftest.py orders the files by the number of their selected tests
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = config.getoption("part")
    names_tests = any(config.getoption(name, None) for name in OPTIONS_THAT_NAME_TESTS)
    if wanted and not names_tests:
        config.hook.pytest_deselected(items=[item for item in items if _parts_of(item).isdisjoint(wanted)])
        items[:] = [item for item in items if _parts_of(item).intersection(wanted)]


def _parts_of(item: pytest.Item) -> set[str]:
    marks = {mark.name for mark in item.iter_markers()}
    if "nightly" in marks:
        return {"nightly"}
    if "containers" in marks:
        return {"containers", "quick"} if "smoke" in marks else {"containers"}
    if "smoke" in marks:
        return {"quick"}
    if "real_nodes" in marks:
        return {"real"}
    return {"slow"} if "slow" in marks else {"quick"}
