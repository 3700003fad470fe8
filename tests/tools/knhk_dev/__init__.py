"""What only the developers of the harness need: benchmarks, and the hunt for planted bugs.  It is not installed.

`./knhk bench` and `./knhk mutants` put tests/tools on the path.  The folder tests itself would not do, because its
folders harness, faults and checkers would hide the packages.
"""
