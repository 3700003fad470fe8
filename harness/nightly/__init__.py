"""The nightly run: a search for a given time, whose result is compared with those of earlier nightly runs.

night.py          the command, and the order of its parts
acceptance.py     the acceptance test of the reference mesh
known_bugs.py     what became of the failures that were known before
night_sweeps.py   the sweeps with new seeds
public_mesh.py    the sweep of the public `Mesh`, which is a subject of its own
night_laws.py     the property tests, in the background.  law_rounds.py orders them
record.py         what is stored for the report and for the next nightly run
"""
