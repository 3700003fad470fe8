"""A read of an absent object shows one that has the same name and another type."""

SHOWS = "property tests/knhk_mesh/process/test_mesh_requests.py::test_one_name_with_two_types_is_two_objects"


def plant():
    from knhk_mesh.ledger.state import VersionedState

    shown = VersionedState.shown

    def of_any_type(self, kind, name):
        if (kind, name) not in self.data:
            kind = next((other for other, known in self.data if known == name), kind)
        return shown(self, kind, name)

    VersionedState.shown = of_any_type
