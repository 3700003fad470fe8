"""Finds peers from a few seeds.  `table` has the signed records of all members, and `exchange` spreads them."""
