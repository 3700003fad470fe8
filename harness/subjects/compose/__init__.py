"""A compose project as a subject: Compose reads its files, and its services become roles.

keys.py has one row for each key of a compose file.  The refusals, the notes of a run and the page of the manual all
follow from these rows.

builds.py builds the images, and build_record.py lets all processes of a command do that only once.
"""
