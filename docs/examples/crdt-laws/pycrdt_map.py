"""The shared map of pycrdt, the Python package for Yjs.

pycrdt 0.14.0 to 0.14.13 loses a write of the map when updates arrive out of order, and the laws find it.
"""

import pycrdt

from knhk import Replica, laws


class YMap(Replica):
    order = "buffered"

    def __init__(self, me):
        self.doc = pycrdt.Doc(client_id=me + 1)
        self.map = self.doc.get("map", type=pycrdt.Map)

    def requests(self, fresh):
        return [("set", "x", fresh), ("set", "y", fresh), ("delete", "x")]

    def do(self, request):
        before = self.doc.get_state()
        action, key, *value = request
        if action == "set":
            self.map[key] = value[0]
        elif key in self.map:
            del self.map[key]
        return self.doc.get_update(before)

    def hear(self, message):
        self.doc.apply_update(message)

    def tell(self):
        return self.doc.get_update()

    def value(self):
        return {key: int(value) for key, value in self.map.to_py().items()}


test_map = laws(YMap)
