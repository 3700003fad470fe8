"""Adapts the cluster and the timing of a campaign to the subject.

roles.py               moves faults and clients onto the cluster that the subject file fixes
role_rotation.py       takes another role away with each seed
byzantine_quorums.py   rounds sizes to 3f + 1, and counts the nodes that a run may do without
pace.py                scales a campaign's times to the speed of the subject
slow_motion.py         slows down real nodes of the reference mesh that would saturate the machine
warm_up.py             delays the faults until workers and replicas have done their first work
images.py              decides how a simulated subject uses its container images
"""
