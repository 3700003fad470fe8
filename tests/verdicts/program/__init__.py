"""Small correct systems, and defects to wrap them in.  They run as asyncio programs in the simulator.

A cell's folder has a copy of this package, so its imports are relative.
"""
