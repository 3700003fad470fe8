"""Are transactions isolated?  The method is Elle's (Kingsbury and Alvaro, VLDB 2020).  Begin with `isolation`.

weak.py decides the weak models of consistency.
"""
