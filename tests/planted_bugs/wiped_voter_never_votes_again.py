"""Voters that keep their enrolments in the next epoch, so that a voter without its journal abstains for ever."""

SHOWS = "campaign embedded-lost-journals.toml"
FINDS = "harness.embedded_mesh.voters:changes_of_voters_work/no-stable-writes"


def plant():
    from knhk_mesh.quorum.enrolment import EPOCH_BYTES, Enrolment

    recover = Enrolment.recover
    Enrolment.recover = lambda self, data: recover(self, self._epoch + data[EPOCH_BYTES:])
