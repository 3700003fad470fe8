"""A node without voters takes a stable write for a plain one."""

SHOWS = "property tests/knhk_mesh/process/test_mesh.py::test_an_invalid_request_says_why_and_writes_nothing"


def plant():
    from knhk_mesh.process.mesh import Mesh

    write_batch = Mesh.write_batch

    def as_stable_as_can_be(self, operations, *, stable=False):
        return write_batch(self, operations, stable=stable and self.voting() != "no roster")

    Mesh.write_batch = as_stable_as_can_be
