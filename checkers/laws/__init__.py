"""Laws for replicated data types: an author writes one class, and `test_cart = laws(Cart)`.

See docs/reference/crdt-laws.md.

law.py has the law.  mesh.py and links.py take the steps, and runs.py orders the search.  `harness.api.laws` gives the
search a clock, because nothing here may read one.  Hypothesis draws the seeds.
"""

from checkers.laws.errors import LawBroken, Untested
from checkers.laws.mesh import Mesh
from checkers.laws.replica import OneOf, Replica
from checkers.laws.runs import laws
from checkers.types.update import Seen, Update, latest

__all__ = ["LawBroken", "Mesh", "OneOf", "Replica", "Seen", "Untested", "Update", "latest", "laws"]
