"""One node of each kind for all tests of a module."""

import os

import pytest

from tests.harness.disks.nodes import a_server, an_asyncio_program


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with a_server(tmp_path_factory.mktemp("server")) as node:
        yield node


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    with an_asyncio_program(tmp_path_factory.mktemp("program")) as node:
        yield node


@pytest.fixture(autouse=True)
def skip_without_flags_for_one_write(request):
    if "rwf_dsync" in request.node.name and not hasattr(os, "RWF_DSYNC"):
        pytest.skip("this Python was built without pwritev2, as conda's is")
