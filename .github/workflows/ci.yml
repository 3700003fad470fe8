# The stages of .ci/run, side by side. CONTRIBUTING.md says what each stage does.
# The time limits allow for a runner with two cores, as a private repository gets.
name: ci
on: [push, pull_request]

jobs:
  # Root can mount the disk images for power loss, and connect containers.
  root:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        stages:
          - check docs install mutants verdicts
          - test slow-tests
          - real-tests container-tests
          - acceptance servers campaign simulated
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/machine
      - run: sudo --preserve-env=PYTHON,BASE_IMAGE env "PATH=$PATH" .ci/run ${{ matrix.stages }}
      - if: always()
        run: sudo chown -R "$USER" .
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: store of ${{ matrix.stages }}
          path: store
          if-no-files-found: ignore

  without-root:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix: { python: ["3.11", "3.12", "3.13", "3.14", "3.15"] }
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/machine
        with: { python: "${{ matrix.python }}" }
      - run: .ci/run test slow-tests real-tests

  lowest:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/machine
      - run: python -m pip install uv
      - run: .ci/run lowest

  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 75
    strategy:
      fail-fast: false
      matrix:
        stages:
          - test slow-tests
          - real-tests acceptance servers campaign
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/machine
      - run: sudo --preserve-env=PYTHON,BASE_IMAGE env "PATH=$PATH" .ci/run ${{ matrix.stages }}

  macos:
    runs-on: macos-15
    timeout-minutes: 45
    env: { PYTHON: python3.13 }
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: { python-version: "3.13" }
      - run: |
          brew install bash coreutils
          echo "$(brew --prefix coreutils)/libexec/gnubin" >> "$GITHUB_PATH"
      - run: .ci/run without-linux
