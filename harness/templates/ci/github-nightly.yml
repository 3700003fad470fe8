# Runs new seeds of every campaign each night, and compares the result with earlier nights.
name: knhk nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
concurrency: knhk-nightly
permissions:
  contents: read

env:
  # What pip installs as the harness: git+https://HOST/REPOSITORY@COMMIT, or the path of a wheel in this repository.
  # The harness is not on PyPI, so do not install it by its name.
  KNHK_SOURCE: "@SOURCE@"
  # The harness pulls no image. Name the files of a compose project, with ":" between them, or the subject's `image`.
  COMPOSE_FILE: ""
  KNHK_IMAGES: ""
  # The folder `nights` in the store that pyproject.toml names.
  NIGHTS: "@NIGHTS@"

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: { python-version: "3.11" }
      # Real nodes need these tools, and user namespaces, which Ubuntu's AppArmor forbids by default.
      # The fault slow-disk traces processes, which Ubuntu allows only to root by default.
      - run: |
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          sudo sysctl kernel.yama.ptrace_scope=0
          sudo apt-get update -qq
          sudo apt-get install -y -qq iproute2 nftables e2fsprogs libfaketime strace
      # Also install and build here what your system needs.
      - run: python -m pip install "${KNHK_SOURCE:?fill it in at the top of this workflow}"
      - if: env.COMPOSE_FILE != ''
        run: docker compose pull --ignore-buildable --ignore-pull-failures
      - if: env.KNHK_IMAGES != ''
        run: for image in $KNHK_IMAGES; do docker pull "$image"; done
      - uses: actions/cache/restore@v6
        with:
          path: ${{ env.NIGHTS }}
          key: knhk-nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: knhk-nights-
      # If the harness does not even start, the last steps must not publish the report of the night before.
      - run: rm -rf "$NIGHTS/latest"
      # The first seed follows the clock, so a night that has lost its cache still tries new seeds.
      # A server's disk can lose power only under root. For that, begin with: sudo env "PATH=$PATH"
      - run: knhk nightly --for 15m --seed "$(date +%s)000"
      # A red run is kept and published, too.
      - if: always()
        uses: actions/cache/save@v6
        with:
          path: ${{ env.NIGHTS }}
          key: knhk-nights-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: knhk-nightly-${{ github.run_attempt }}
          path: ${{ env.NIGHTS }}/latest/
      - if: always()
        run: cat "$NIGHTS/latest/report/summary.md" >> "$GITHUB_STEP_SUMMARY"
