"""The verdict matrix: sweeps of generated subjects, whose right results are known.  `make verdicts` runs it.

A *cell* is a correct system with one type, and with a defect or a harmless variation.

    program/         the systems and the defects; each cell's folder gets a copy
    variations.py    the harmless variations
    cells.py         which cells there are, and the seeded choice among them
    expectations.py  the right result of a cell
    project.py       writes a cell as a project
    sweep.py         runs the default sweep, bounded by a count of runs
    scores.py        compares the sweep's result with the right one
    known.toml       the cells that are known to be wrong
    commits/         sequences of commits to one project, in place of single sweeps
"""
