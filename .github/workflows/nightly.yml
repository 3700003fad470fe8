# One night: new seeds of every campaign, and a report that compares it with the earlier nights (docs/guides/nightly.md).
# The pages need "GitHub Actions" as their source, in the settings of the repository.
name: nightly
on:
  schedule:
    - cron: "0 1 * * *"
  workflow_dispatch:
concurrency: nightly

jobs:
  # The stages that `.ci/run all` adds to those of each change. One example needs Python 3.13.
  stages:
    runs-on: ubuntu-24.04
    timeout-minutes: 240 # all-verdicts takes more than two hours on two cores
    strategy:
      fail-fast: false
      matrix: { stages: [nightly-tests, all-mutants, containers, docker, examples, nightly, seeds, local, suites, all-verdicts] }
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/machine
        with: { python: "3.13" }
      - run: sudo --preserve-env=PYTHON,BASE_IMAGE env "PATH=$PATH" .ci/run ${{ matrix.stages }}
      - if: always()
        run: sudo chown -R "$USER" .
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: store of ${{ matrix.stages }}
          path: store
          if-no-files-found: ignore

  # Other kernels, arm64 and other container engines. The guests have Python 3.11, so their files are built with it.
  machines:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/machine
      - run: sudo --preserve-env=PYTHON env "PATH=$PATH" .ci/run machines
      - if: always()
        run: sudo chown -R "$USER" .
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: store of machines
          path: store
          if-no-files-found: ignore

  scoreboard:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0 }
      - uses: ./.github/actions/machine
      - run: .ci/run scoreboard
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: scoreboard
          path: store/scoreboard
          if-no-files-found: ignore

  night:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/machine
      - uses: actions/cache/restore@v6
        with:
          path: store/nights
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nights-
      # If the set-up fails, the last steps must not publish the report of the night before.
      - run: rm -rf store/nights/latest
      - run: .ci/run long-nightly
      # A red night is also published, and the next one is compared with it.
      - if: always()
        run: cat store/nights/latest/report/summary.md >> "$GITHUB_STEP_SUMMARY"
      - if: always()
        uses: actions/cache/save@v6
        with:
          path: store/nights
          key: nights-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-pages-artifact@v5
        with: { path: store/nights/latest }

  pages:
    needs: night
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: { pages: write, id-token: write }
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}report/index.html
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
