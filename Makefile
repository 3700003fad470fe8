# On a fresh machine with Python >= 3.11 and make, `make campaign` and `make test` also do the set-up.
# Tools run as modules (`python -m`), not by the scripts in .venv/bin. Such a script contains the path of .venv,
# so it breaks when the checkout moves.

PYTHON ?= python3
ARGS ?=

# Without compiled modules each of the many processes that tests start takes a second longer.
unexport PYTHONDONTWRITEBYTECODE

VENV := .venv
VENV_PYTHON := $(VENV)/bin/python
INSTALLED := $(VENV)/.installed

.DEFAULT_GOAL := help
.PHONY: help setup campaign simulated handful mutants local quorum nightly images containers toxiproxy test check lint types layers format clean environment

help: ## this list
	@echo "make [target] [PYTHON=python3.12] [ARGS='options for pytest']"
	@sed -n 's/^\([a-z]*\):.*## \(.*\)/  \1:\2/p' Makefile | awk -F: '{ printf "%-11s %s\n", $$1, $$2 }'

# The campaigns of `make quorum`: partitions, votes, certificates and Byzantine nodes.
QUORUM_SET := minority-readonly or asymmetric or equivocators or double-voters or beyond-f or restarted-voters \
	or telemetry
LOCAL_HANDFUL := baseline or halves or one-way or kills or pauses
LIARS_IN_CONTAINERS := forgers or double-voters

campaign: $(INSTALLED) ## run every fault campaign once, three of them on real processes, too
	@$(VENV_PYTHON) -m harness campaigns $(ARGS)

simulated: $(INSTALLED) ## run more seeds of every campaign in the simulator (pytest harness/)
	$(VENV_PYTHON) -m pytest harness/ -n 2 $(ARGS)

handful: $(INSTALLED) toxiproxy ## run a few basic campaigns on local processes
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend local -k "$(LOCAL_HANDFUL)" $(ARGS)

local: $(INSTALLED) toxiproxy ## run every campaign that local processes can do, over QUIC and over TCP
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend local $(ARGS)

quorum: $(INSTALLED) toxiproxy ## run campaigns with votes and Byzantine nodes on local processes
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend local -k "($(QUORUM_SET)) and quic" $(ARGS)

# The campaigns of `make containers`. They use what only containers have: their own network, packet filter and volume.
CONTAINER_SET := halves or kills or disconnect or packet-filter

images: $(INSTALLED) toxiproxy ## build the container images, without any image registry (root, Docker)
	@PYTHON=$(VENV_PYTHON) compose/build-images

containers: $(INSTALLED) ## run a set of the campaigns in containers, over QUIC and over TCP
	$(VENV_PYTHON) -m pytest harness/ --knhk-backend docker -k "$(CONTAINER_SET) or $(LIARS_IN_CONTAINERS)" $(ARGS)

nightly: $(INSTALLED) ## search for failures for a time, and compare with earlier nights (ARGS="--for 15m")
	@$(VENV_PYTHON) -m harness nightly $(ARGS)

mutants: $(INSTALLED) ## hunt every planted bug in the simulator (ARGS="--jobs 4", or the names of some)
	$(VENV_PYTHON) -m harness mutants $(ARGS)

# The Toxiproxy server is built with Go. Without Go, campaigns over TCP are skipped.
toxiproxy: $(INSTALLED)
	@faults/install-toxiproxy || echo "campaigns over TCP will be skipped"

# There are more workers than cores, because many tests wait for real processes. The tests of a file run in one
# worker, because they share the processes that the file starts.
test: $(INSTALLED) toxiproxy ## run the tests (pytest)
	$(VENV_PYTHON) -m pytest -n 4 --dist loadscope $(ARGS)

check: lint types layers ## lint, format, types and layer contracts; make -k check shows all

lint: $(INSTALLED)
	$(VENV_PYTHON) -m ruff check .
	$(VENV_PYTHON) -m ruff format --check .

types: $(INSTALLED)
	$(VENV_PYTHON) -m mypy

layers: $(INSTALLED)
	$(VENV_PYTHON) -c 'from importlinter.cli import lint_imports_command; lint_imports_command()'

format: $(INSTALLED) ## rewrite the code as `make check` wants it
	$(VENV_PYTHON) -m ruff check --fix --exit-zero .
	$(VENV_PYTHON) -m ruff format .

setup: $(INSTALLED) ## prepare .venv, and nothing else

clean: ## remove caches and build products; .venv and store/ stay
	rm -rf build dist *.egg-info .hypothesis .mypy_cache .ruff_cache .pytest_cache .import_linter_cache
	find . -name $(VENV) -prune -o -name __pycache__ -type d -prune -exec rm -rf {} +

# MISSING is "environment" if .venv has no working interpreter: .venv was never made, or its Python is gone.
# A rule for the file .venv/bin/python would not work. The file is a link to the system's Python, so it looks
# older than the stamp even if it is new.
MISSING := $(shell test -x $(VENV_PYTHON) || echo environment)

$(INSTALLED): pyproject.toml constraints.txt $(MISSING)
	@$(VENV_PYTHON) -m pip --version >/dev/null 2>&1 || $(VENV_PYTHON) -m ensurepip
	$(VENV_PYTHON) -m pip install --disable-pip-version-check -c constraints.txt -e '.[dev]'
	@touch $@

# The checks come first, because venv makes only half an environment if ensurepip is missing.
# --clear removes packages that were installed for an interpreter that is gone.
environment:
	@command -v $(PYTHON) >/dev/null || { \
		echo "$(PYTHON): not found; install Python 3.11 or newer, or name one: make PYTHON=..." >&2; exit 1; }
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' || { \
		echo "$(PYTHON): older than Python 3.11; name a newer one: make PYTHON=python3.11" >&2; exit 1; }
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || { \
		echo "$(PYTHON): has no venv module; install it (on Debian: apt install python3-venv)" >&2; exit 1; }
	$(PYTHON) -m venv --clear $(VENV)
