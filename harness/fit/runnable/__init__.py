"""Decides whether a campaign can run on a subject and a backend, and tells the user why not.

obstacles.py      the entry point: collects all reasons why a campaign or a plan cannot run
abilities.py      asks a backend which faults it can inject into a subject
suitability.py    the reasons why a campaign does not suit what the subject claims
improvements.py   suggests the changes that would let more campaigns run
"""
