"""What a power loss can still undo in a real directory.

ext4.py           the model: what a write changes, what a sync saves, and what a power loss takes
unsynced.py       the log of one file's content.  changes.py has its entries
failed_pages.py   the pages that a failed sync has left in the cache, but not on the disk
file_names.py     the log of a disk's names
power_loss.py     undoes both, and says what is lost
copies.py         copies a directory as it is, and as a power loss would leave it.  sparse.py passes over holes

The disks of asyncio programs (`..aio.disk`) and of servers (`..lockstep.servers.disk`) are two fronts of this model.
Each only notices the changes in its own way.

The pages of a failed sync leave the cache only if the program goes on.  So runs find both a program that ignores the
error, and a program that trusts the cache after its restart.
"""
