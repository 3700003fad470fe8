# The same stages as .ci/run, side by side, with what the runs leave as artifacts.
name: ci
on: [push, pull_request]

jobs:
  check:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      - run: make check docs PYTHON=python3.11

  install:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      - run: .ci/install

  test:
    runs-on: ubuntu-latest
    strategy:
      matrix: { python: ["3.11", "3.12", "3.13"] }
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "${{ matrix.python }}" }
      - uses: actions/setup-go@v5
        with: { go-version: stable }
      - run: make test PYTHON=python${{ matrix.python }}

  # Written without having been run: no Mac was at hand.  Local processes need Linux today (/proc, timerfd), so that
  # the second step skips every campaign, with this reason; it becomes a real one when the backend is ported.
  macos:
    runs-on: macos-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      - run: make simulated PYTHON=python3.11 ARGS="--knhk-seeds 2"
      - run: make local PYTHON=python3.11 ARGS="--knhk-allow-skips"

  mutants:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      - run: make mutants PYTHON=python3.11 ARGS="--false-alarm-seeds 1 --jobs 4"

  campaigns:
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        include:
          - backend: sim
            run: make simulated ARGS="--knhk-seeds 10 -n auto"
          - backend: local
            run: make local
          - backend: quorum
            run: make quorum
          - backend: nightly
            run: make nightly ARGS="--for 1m" && grep -E '[1-9][0-9]* of [0-9]+ properties held' store/nights/latest/report/summary.md
          - backend: docker
            run: make containers
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      - uses: actions/setup-go@v5
        with: { go-version: stable }
      - if: matrix.backend == 'docker'
        run: |
          docker pull python:3.11-slim
          make setup PYTHON=python3.11
          compose/build-images --base python:3.11-slim
      - run: ${{ matrix.run }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: store-${{ matrix.backend }}
          path: store
          if-no-files-found: ignore
