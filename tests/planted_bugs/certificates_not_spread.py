"""The author of a stable write keeps its certificate to itself."""

SHOWS = "campaign greedy-peers.toml"
FINDS = "audit/wrong-vote"


def plant():
    from knhk_mesh.quorum.member import Member

    Member._spread = lambda self: []
