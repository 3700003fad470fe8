"""The GitHub workflow that tests each commit, for each way in.  Each has only the steps that its kind of system needs.

`make reference` writes them into the guides, and tests/docs/test_ci_jobs.py runs them.
"""

from typing import NamedTuple

HEAD = """\
name: knhk
on: [push, pull_request]
permissions:
  contents: read

env:
  # The harness is not on PyPI. Name a git URL with a commit, or the path of a wheel in your repository.
  # `pip wheel --no-deps --wheel-dir vendor PATH/TO/CLONE` makes that wheel.
  KNHK_SOURCE: git+https://HOST/REPOSITORY@COMMIT
"""
START = """
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: { python-version: "3.11" }
"""
NAMESPACES = """\
      # The simulator needs user namespaces, which Ubuntu's AppArmor forbids by default.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
"""
REAL_NODES = """\
      # Real nodes need these tools, and user namespaces, which Ubuntu's AppArmor forbids by default.
      # The fault slow-disk traces processes, which Ubuntu allows only to root by default.
      - run: |
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          sudo sysctl kernel.yama.ptrace_scope=0
          sudo apt-get update -qq
          sudo apt-get install -y -qq iproute2 nftables e2fsprogs libfaketime strace
"""
INSTALL = """\
      # Also install and build here what your system needs.
      - run: python -m pip install "$KNHK_SOURCE"
"""
IMAGES = """\
  # The harness pulls no image. If the subject has an `image`, name it here.
  KNHK_IMAGES: ""
"""
PULL_IMAGES = """\
      - if: env.KNHK_IMAGES != ''
        run: for image in $KNHK_IMAGES; do docker pull "$image"; done
"""
COMPOSE_FILES = """\
  # The files in the subject's `compose`, with ":" between them.
  COMPOSE_FILE: compose.yaml
"""
PULL_PROJECT = """\
      # The harness pulls no image. For a private registry, add `docker login` before this step.
      - run: docker compose pull --ignore-buildable --ignore-pull-failures
"""
TEST = """\
      - run: pytest
"""
SWEEP = """\
      # In the simulator, each machine makes the same runs.
      - run: knhk sweep --runs 300 --until-caught
"""
KEEP_STORE = """\
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: knhk-store-${{ github.run_attempt }}
          path: store/
"""


class Job(NamedTuple):
    steps: tuple[str, ...]
    variables: str = ""

    @property
    def workflow(self) -> str:
        return "".join((HEAD, self.variables, START, *self.steps))


JOBS = {
    "Python": Job((INSTALL, TEST, SWEEP, KEEP_STORE)),
    "laws": Job((INSTALL, TEST)),
    "Maelstrom": Job((NAMESPACES, INSTALL, TEST, SWEEP, KEEP_STORE)),
    "a server": Job((REAL_NODES, INSTALL, PULL_IMAGES, TEST, KEEP_STORE), IMAGES),
    "compose": Job((REAL_NODES, INSTALL, PULL_PROJECT, TEST, KEEP_STORE), COMPOSE_FILES),
}
