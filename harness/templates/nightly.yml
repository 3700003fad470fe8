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
  # The folder `nights` in the store that pyproject.toml names.
  NIGHTS: "@NIGHTS@"

jobs:
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.11" }
      # Also install here what your mesh needs.
      - run: python -m pip install "${KNHK_SOURCE:?fill it in at the top of this workflow}"
      - uses: actions/cache/restore@v4
        with:
          path: ${{ env.NIGHTS }}
          key: knhk-nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: knhk-nights-
      - run: knhk nightly --for 15m
      # A red night is kept and published, too.
      - if: always()
        uses: actions/cache/save@v4
        with:
          path: ${{ env.NIGHTS }}
          key: knhk-nights-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: knhk-nightly-${{ github.run_attempt }}
          path: ${{ env.NIGHTS }}/latest/
      - if: always()
        run: cat "$NIGHTS/latest/report/summary.md" >> "$GITHUB_STEP_SUMMARY"
