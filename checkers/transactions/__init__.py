"""Are transactions isolated?  The method is that of Kingsbury and Alvaro, "Elle" (VLDB 2020).  Begin with `isolation`."""
