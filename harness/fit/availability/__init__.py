"""Decides whether a correct subject must serve under a plan's faults.

A run in which too few requests succeed is normally unknown or invalid.  `harness.outcome.rules` asks these modules
whether a correct subject could have behaved so, too.  If it could, the sweep leaves the seed out.

    service_stops.py   the plans under which a correct system may stop serving
    single_node.py     clusters of one node, which the subject has never claimed to support
"""
