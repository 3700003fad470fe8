"""Each commit makes each watcher read its object again."""

SHOWS = "property tests/knhk_mesh/stories/test_short_stories.py::test_a_commit_wakes_only_the_watchers_of_its_objects"


def plant():
    from knhk_mesh.process.watchers import Watchers

    Watchers._wake_objects_of = lambda self, commit_id: self.wake_all()
