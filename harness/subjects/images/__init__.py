"""Obtains container images from archives or from the engine, and unpacks them into the user's cache.

`cache.py` is the entry.  No image is ever pulled.  An image is known by the digest of its configuration, which is the
same from each source.  The configuration has the digest of each layer, so this id stands for all of the image.

A layer is not trusted, so none of its names reaches the file system while the layer is read:

1. `layers.py` reads each layer into a list of entries.  The content of each file goes into a file with a number.
2. `tree.py` applies the entries to a tree in memory.  Links are followed there, and that tree has nothing outside.
3. `writing.py` writes the finished tree.  It creates each name once, in a folder that it has just made.

This needs no privilege, and gives each user the same result.
"""
