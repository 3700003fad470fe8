"""The shared text of pycrdt 0.14.13: a letter that is inserted after "☃" does not reach the peer."""

import pycrdt

from knhk import Replica, laws


class YText(Replica):
    order = "causal"
    letters = "a☃"

    def __init__(self, me):
        self.doc = pycrdt.Doc(client_id=me + 1)
        self.text = self.doc.get("text", type=pycrdt.Text)

    def requests(self, fresh):
        return [("insert", len(self.value()), letter) for letter in self.letters]

    def do(self, request):
        before = self.doc.get_state()
        _, index, letter = request
        self.text.insert(index, letter)
        return self.doc.get_update(before)

    def hear(self, message):
        self.doc.apply_update(message)

    def tell(self):
        return self.doc.get_update()

    def value(self):
        return str(self.text)


test_text = laws(YText)
