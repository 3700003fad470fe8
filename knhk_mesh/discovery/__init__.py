"""Finds peers from a few seeds.  `table` has the signed records of the members, and `exchange` spreads them.

`absence` decides when a silent peer is dialled and forgotten, and `former` has the records of the forgotten ones.
"""
