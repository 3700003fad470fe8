"""Voters that take a peer without its journal for one that votes."""

SHOWS = "campaign embedded-lost-journals.toml"
FINDS = "harness.embedded_mesh.voters:abstentions_are_shown/hidden-abstention"


def plant():
    from msgspec.structs import replace

    from knhk_mesh.quorum.other_voters import OtherVoters

    heard = OtherVoters.heard

    def as_if_it_voted(self, peer, standing):
        return heard(self, peer, standing and replace(standing, voting="votes"))

    OtherVoters.heard = as_if_it_voted
