"""A quorum read that is answered with what this node has, as if nobody else knew more."""

SHOWS = "campaign quorum-reads.toml"
SEED = 6
SHOWS_LOCAL = "quorum-reads.toml"


def plant():
    from knhk_mesh.quorum.member import Member

    Member.after_quorum = lambda self, now, request, serve: serve(now.monotonic)
