# Tests each commit with the known bugs, the campaigns, and each test file that mentions knhk.
name: @NAME@
on: [push, pull_request]
permissions:
  contents: read

env:
@VARIABLES@

jobs:
  test:
    runs-on: ubuntu-24.04
    # A known bug on real nodes can take three minutes.
    timeout-minutes: 120
    steps:
@SET_UP@

      # Only root can cut the power of a real disk.
      - run: |
          sudo -E env "PATH=$PATH" @PYTEST@ $(git grep -l knhk -- '*test_*.py' '*_test.py')
        working-directory: ${{ env.KNHK_PROJECT }}
@SWEEP@
      - if: failure()
        run: sudo chown -R "$(id -u)" .
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: @NAME@-store-${{ github.run_attempt }}
          path: ${{ env.KNHK_STORE }}/
