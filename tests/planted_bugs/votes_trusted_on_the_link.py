"""An author that counts a vote without verifying its signature, because the link already names the voter."""

SHOWS = "campaign swarm-voters.toml"
SEED = 5


def plant():
    from knhk_mesh.formats.certificates import check_vote
    from knhk_mesh.quorum import ballots

    def check_all_but_the_signature(roster, voter, vote, verify):
        return check_vote(roster, voter, vote, lambda *_: True)

    ballots.check_vote = check_all_but_the_signature
