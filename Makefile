# On a fresh machine with Python >= 3.11 and make, `make campaign` and `make test` also do the set-up.
# Tools run as modules (`python -m`), not by the scripts in .venv/bin. Such a script contains the path of .venv,
# so it breaks when the checkout moves.

PYTHON ?= python3
ARGS ?=
# uv installs faster than pip. `make UV=` uses pip although uv is there.
UV ?= $(shell command -v uv)

# Without compiled modules each of the many processes that tests start takes a second longer.
unexport PYTHONDONTWRITEBYTECODE

VENV := .venv
VENV_PYTHON := $(VENV)/bin/python
# Each target installs only what it needs. $(INSTALLED)-NAME is the stamp of the extra NAME in pyproject.toml.
INSTALLED := $(VENV)/.installed

# MISSING is "environment" if .venv has no working interpreter: .venv was never made, or its Python is gone.
# A rule for the file .venv/bin/python would not work. The file is a link to the system's Python, so it looks
# older than the stamp even if it is new.
MISSING := $(shell test -x $(VENV_PYTHON) || echo environment)
# The installation contains the path of the checkout, so it is repeated after the checkout has moved.
MOVED := $(shell test "$$(cat $(VENV)/.checkout 2>/dev/null)" = "$$(pwd -P)" || echo moved)

.DEFAULT_GOAL := help
.PHONY: help setup campaign simulated embedded handful mutants local quorum nightly examples known-bugs scoreboard verdicts suites machines guests engines images acceptance containers docker toxiproxy test test-all test-times check lint types layers branches releases format docs clean environment moved

help: ## this list
	@echo "make [target] [PYTHON=python3.12] [ARGS='options for pytest']"
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  \1:\2/p' Makefile | awk -F: '{ printf "%-12s %s\n", $$1, $$2 }'

# The campaigns of `make quorum`: partitions, votes, certificates and Byzantine nodes.
QUORUM_SET := minority-readonly or asymmetric or equivocators or double-voters or beyond-f or restarted-voters \
	or telemetry
LOCAL_HANDFUL := baseline or halves or one-way or kills or pauses
LIARS_IN_CONTAINERS := forgers or double-voters

# After this time no further simulated campaign begins, and the output names those left out. The first campaigns have
# each checker and each kind of fault. `make campaign CAMPAIGN_FOR=` has no limit.
CAMPAIGN_FOR ?= 15s
# Only real nodes can show what the checkers of these two judge. ARGS takes the place of this option.
ON_REAL_NODES := --real ticks,telemetry

campaign: $(INSTALLED)-run ## run fault campaigns for about a minute: as many as fit in the simulator, and two on real processes
	@$(VENV_PYTHON) -m harness campaigns $(if $(CAMPAIGN_FOR),--for $(CAMPAIGN_FOR)) $(or $(ARGS),$(ON_REAL_NODES))

simulated: $(INSTALLED)-parallel ## run more seeds of every campaign in the simulator (pytest harness/)
	$(VENV_PYTHON) -m pytest harness/ -n 2 $(ARGS)

# The power losses are in a folder of their own. `make simulated` and `make local` run them, on processes.
embedded: $(INSTALLED)-run ## make 204 simulated runs of the public Mesh, with its real transports and journal (ARGS="--jobs 4")
	$(VENV_PYTHON) -m harness sweep harness/embedded_mesh/campaigns/*.toml --subject harness/embedded_mesh/subject.toml --seeds 0-33 $(ARGS)

handful: $(INSTALLED)-parallel toxiproxy ## run a few basic campaigns on local processes
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend local -k "$(LOCAL_HANDFUL)" $(ARGS)

local: $(INSTALLED)-parallel toxiproxy ## run every campaign that local processes can do, over QUIC and over TCP
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend local $(ARGS)

quorum: $(INSTALLED)-parallel toxiproxy ## run campaigns with votes and Byzantine nodes on local processes
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend local -k "($(QUORUM_SET)) and quic" $(ARGS)

# The campaigns of `make containers`. They use what only containers have: their own network, packet filter and volume.
CONTAINER_SET := halves or kills or disconnect or packet-filter

# BASE_IMAGE names an image with the Python of .venv, such as python:3.11-slim. Without it, debootstrap makes one.
images: $(INSTALLED)-parallel toxiproxy ## build the container images, without any image registry (root, Docker)
	@PYTHON=$(VENV_PYTHON) compose/build-images $(if $(BASE_IMAGE),--base $(BASE_IMAGE))

RUN_ACCEPTANCE := $(VENV_PYTHON) -m pytest harness/campaigns/measurements/acceptance.toml --knhk-backend docker

acceptance: $(INSTALLED)-parallel ## run the mesh in containers under latency, a Byzantine signer and a partition, over TCP and over QUIC
	$(RUN_ACCEPTANCE) $(ARGS)

# pytest exits with 5 if ARGS selects only other campaigns.
containers: $(INSTALLED)-parallel ## run the acceptance test, then a set of the campaigns in containers, over QUIC and over TCP
	$(RUN_ACCEPTANCE) $(ARGS) || test $$? = 5
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend docker -k "$(CONTAINER_SET) or $(LIARS_IN_CONTAINERS)" $(ARGS)

docker: $(INSTALLED)-parallel ## run every campaign that containers can do, over QUIC and over TCP, for about an hour
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend docker $(ARGS)

nightly: $(INSTALLED)-test ## search for failures for a time, and compare with earlier nights (ARGS="--for 15m")
	@$(VENV_PYTHON) -m harness nightly $(ARGS)

examples: $(INSTALLED)-parallel ## fetch unmodified servers, and check their verdicts (ARGS="etcd serf --seed 2")
	@$(VENV_PYTHON) docs/examples/run_servers.py $(ARGS)

known-bugs: $(INSTALLED)-parallel ## sweep faulty and repaired versions of real servers, for up to four hours (ARGS="etcd-13766 --tries 1")
	@$(VENV_PYTHON) tests/known_bugs $(ARGS)

scoreboard: $(INSTALLED)-test ## CPU seconds until a sweep finds each planted bug, for hours (ARGS="raft zab --against HEAD~1")
	@$(VENV_PYTHON) tests/scoreboard $(ARGS)

verdicts: $(INSTALLED)-run ## sweep generated subjects, and name each wrong result (ARGS="--cells 50", or a pattern of names)
	@$(VENV_PYTHON) tests/verdicts $(ARGS)

suites: $(INSTALLED)-run ## run tests of CPython and Go on Linux and in virtual time, and compare them (ARGS="go-net -k Timeout")
	@$(VENV_PYTHON) -u tests/suites/compare.py $(ARGS)

# A failure of a guest does not keep the engines from running.
machines: ## try other kernels, arm64 and other container engines, for some hours (root)
	@$(MAKE) --no-print-directory --keep-going guests engines ARGS=

guests: $(INSTALLED)-parallel ## only the kernels and arm64, in QEMU (ARGS="arm64 --checks etcd")
	@$(VENV_PYTHON) tests/machines/guests.py $(ARGS)

engines: $(INSTALLED)-parallel toxiproxy ## only the engines (ARGS="podman")
	@tests/machines/engines $(ARGS)

mutants: $(INSTALLED)-run ## hunt every planted bug in the simulator (ARGS="--jobs 4", or the names of some)
	$(VENV_PYTHON) -m harness mutants $(ARGS)

# The Toxiproxy server is built with Go. Without Go, campaigns over TCP are skipped.
toxiproxy: $(MISSING)
	@faults/install-toxiproxy || echo "campaigns over TCP will be skipped"

# The tests of a file run in one worker, because they share the processes that the file starts.
RUN_TESTS := $(VENV_PYTHON) -m pytest --dist loadscope --no-loadscope-reorder
# Each worker first collects all tests, so a further worker pays only if the others often wait.
ONE_WORKER_A_CORE := -n auto --maxprocesses 8

# To rewrite all `assert` statements takes longer than to collect the tests. So the quick tests run without that, and
# those that fail run again with it, which shows the compared values. CI wants the values of the first failure.
QUICK_OPTIONS := --quiet --brief-reports $(if $(CI),,--assert=plain)
EXPLAIN_FAILURES := echo; echo "Running the failed tests again, to show the values in their assertions."; \
	$(VENV_PYTHON) -m pytest --quiet --last-failed --last-failed-no-failures none; \
	echo; echo "make test: some tests failed in the first run, which is listed above."

# conftest.py says which tests are in which part. The quick ones need no Toxiproxy, whose build takes a minute.
# pytest exits with 1 if a test has failed.
test: $(INSTALLED)-test $(if $(ARGS),toxiproxy) ## run the quick tests, and one whole run of each kind of subject; or those that ARGS names
ifdef ARGS
	$(RUN_TESTS) $(ONE_WORKER_A_CORE) --part quick $(ARGS)
else
	@echo "Running the quick tests. This takes a few minutes."
	@$(RUN_TESTS) $(ONE_WORKER_A_CORE) --part quick $(QUICK_OPTIONS) \
		|| { status=$$?; if [ $$status = 1 ] && [ -z "$(CI)" ]; then $(EXPLAIN_FAILURES); fi; exit $$status; }
	@echo
	@echo "The quick tests have passed. What to try next:"
	@echo "  make campaign         fault campaigns against the reference mesh"
	@echo "  ./knhk init FOLDER    the files that connect your own system"
	@echo "  make test-all         also the slow tests, and those with processes and containers"
endif

test-all: $(INSTALLED)-test toxiproxy ## run all tests, also the slow ones and those with processes and containers
	$(RUN_TESTS) -n 5 $(ARGS)

# If a slow test leaves the quick ones, the next test of its file may have to make what they share. The second run finds it.
test-times: $(INSTALLED)-test toxiproxy ## measure which tests are slow, and list them in tests/slow.txt; all, or those that ARGS names
	$(RUN_TESTS) $(ONE_WORKER_A_CORE) --record-slow --part quick --part slow $(ARGS)
	$(if $(ARGS),,$(RUN_TESTS) $(ONE_WORKER_A_CORE) --record-slow --part quick)

check: lint types layers branches releases ## lint, format, types and contracts; make -k check shows all

lint: $(INSTALLED)-check
	$(VENV_PYTHON) -m ruff check .
	$(VENV_PYTHON) -m ruff format --check .

types: $(INSTALLED)-check
	$(VENV_PYTHON) -m mypy

layers: $(INSTALLED)-check
	$(VENV_PYTHON) -c 'from importlinter.cli import lint_imports_command; lint_imports_command()'

branches: $(INSTALLED)-check
	$(VENV_PYTHON) tests/branches.py

releases: $(INSTALLED)-check
	$(VENV_PYTHON) tests/releases.py

format: $(INSTALLED)-check ## rewrite the code as `make check` wants it
	$(VENV_PYTHON) -m ruff check --fix --exit-zero .
	$(VENV_PYTHON) -m ruff format .

docs: $(INSTALLED)-docs ## build the manual into build/manual; a broken link is an error
	$(VENV_PYTHON) -m mkdocs build --strict $(ARGS)

.PHONY: reference
reference: $(INSTALLED)-run ## renew the generated parts of the pages in docs/
	@$(VENV_PYTHON) -m docs.generate

setup: $(INSTALLED) ## install what the tests and the checks need into .venv

clean: ## remove caches and build products; .venv and store/ stay
	rm -rf build dist *.egg-info .hypothesis .mypy_cache .ruff_cache .pytest_cache .import_linter_cache
	find . -name $(VENV) -prune -o -name __pycache__ -type d -prune -exec rm -rf {} +

REQUIREMENTS := pyproject.toml constraints.txt $(MISSING) $(MOVED)
# `install` adds a second --quiet, which leaves only the errors.
PIP_OPTIONS := --quiet --disable-pip-version-check --no-compile
# The pip of constraints.txt installs in about half the time of the one that comes with Python 3.11. That one is taken
# only if $(PYTHON) has no pip that can fetch the newer one.
ENSURE_PIP := $(VENV_PYTHON) -c 'import pip' 2>/dev/null \
	|| $(PYTHON) -m pip --python $(VENV_PYTHON) install $(PIP_OPTIONS) -c constraints.txt pip >/dev/null 2>&1 \
	|| $(VENV_PYTHON) -m ensurepip --default-pip >/dev/null
PIP_INSTALL := $(ENSURE_PIP); $(VENV_PYTHON) -m pip install $(PIP_OPTIONS)

define install
@echo "installing $(1) into $(VENV) with $(if $(UV),uv,pip)"
@$(if $(UV),"$(UV)" pip install --python $(VENV_PYTHON),$(PIP_INSTALL)) --quiet -c constraints.txt -e '$(1)'
@rm -f $(VENV)/.empty
@pwd -P >$(VENV)/.checkout
@touch $(INSTALLED)-run
endef

# No node imports these large folders. If other code imports from them, Python compiles those modules then.
NOT_COMPILED := /(tests|mypyc?|pip|setuptools|dask|distributed|future|lexers|f2py)/

# Images and tests build wheels with pip. A real node that compiles its imports takes more time and memory.
# Some packages have files that do not compile, and that nothing imports.
define prepare_real_nodes
@$(ENSURE_PIP)
@$(VENV_PYTHON) -m compileall -qq -j 0 -x '$(NOT_COMPILED)' $(VENV)/lib || true
@touch $(INSTALLED)-parallel
endef

# The set-up must not see the modules that a user has put on PYTHONPATH for the runs.
environment $(INSTALLED): export PYTHONPATH :=
$(INSTALLED)-%: export PYTHONPATH :=

# Two installers must not write to .venv at once.
.NOTPARALLEL:

$(INSTALLED)-run: $(REQUIREMENTS)
	$(call install,.)

$(INSTALLED)-check $(INSTALLED)-docs: $(INSTALLED)-%: $(REQUIREMENTS)
	$(call install,.[$*])
	@touch $@

$(INSTALLED)-parallel $(INSTALLED)-test: $(INSTALLED)-%: $(REQUIREMENTS)
	$(call install,.[$*])
	$(prepare_real_nodes)
	@touch $@

$(INSTALLED): $(REQUIREMENTS)
	$(call install,.[dev])
	$(prepare_real_nodes)
	@touch $@ $@-check $@-test

# The file .empty tells ./knhk that the first installation has not ended.
# --clear removes packages that were installed for an interpreter that is gone.
environment:
	@command -v $(PYTHON) >/dev/null || { \
		echo "$(PYTHON): not found; install Python 3.11 or newer, or name one: make PYTHON=..." >&2; exit 1; }
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' || { \
		echo "$(PYTHON): older than Python 3.11; name a newer one: make PYTHON=python3.11" >&2; exit 1; }
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || { \
		echo "$(PYTHON): has no venv module; install it (on Debian: apt install python3-venv)" >&2; exit 1; }
	$(PYTHON) -m venv --clear --without-pip $(VENV)
	@touch $(VENV)/.empty
