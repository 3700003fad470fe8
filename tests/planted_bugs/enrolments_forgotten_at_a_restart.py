"""A restarted voter has forgotten whom it has enrolled, and would enrol a voter that has lost its disk."""

SHOWS = "campaign greedy-peers.toml"
FINDS = "audit/forgotten-at-restart"


def plant():
    from knhk_mesh.quorum.enrolment import Enrolment

    Enrolment.recover = lambda self, data: None
