"""Laws for replicated data types: an author writes one class, and `test_cart = laws(Cart)`.

See docs/reference/crdt-laws.md.
"""

from checkers.laws.errors import LawBroken, Untested
from checkers.laws.mesh import Mesh
from checkers.laws.replica import OneOf, Replica
from checkers.laws.runs import laws
from checkers.types.update import Seen, Update, latest

__all__ = ["LawBroken", "Mesh", "OneOf", "Replica", "Seen", "Untested", "Update", "latest", "laws"]
