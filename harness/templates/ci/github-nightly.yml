# Runs new seeds of every campaign each night, and compares the result with earlier nightly runs.
name: @NAME@ nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
concurrency: @NAME@-nightly
permissions:
  contents: read

env:
@VARIABLES@
  NIGHTS: @NIGHTS@

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
@SET_UP@

      - uses: actions/cache/restore@v6
        with:
          path: ${{ env.NIGHTS }}
          key: @NAME@-nights-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: @NAME@-nights-
      # If the harness does not even start, the last steps must not publish the previous run's report.
      - run: rm -rf "$NIGHTS/latest"
      # Only root can cut the power of a real disk.
      # The first seed follows the clock, so a job that has lost its cache still tries new seeds.
      - run: sudo -E env "PATH=$PATH" knhk nightly --for 15m --seed "$(date +%s)000"
        working-directory: ${{ env.KNHK_PROJECT }}
      # A failed run is kept and published, too.
      - if: always()
        run: sudo chown -R "$(id -u)" .
      - if: always()
        uses: actions/cache/save@v6
        with:
          path: ${{ env.NIGHTS }}
          key: @NAME@-nights-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: @NAME@-nightly-${{ github.run_attempt }}
          path: ${{ env.NIGHTS }}/latest/
      - if: always()
        run: cat "$NIGHTS/latest/report/summary.md" >> "$GITHUB_STEP_SUMMARY"
