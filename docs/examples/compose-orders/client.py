"""The shop as a set that only grows: `add` places an order, and `read` returns the shipped orders."""

from http.client import HTTPConnection

from knhk import http_request


class Client:
    def __init__(self, node):
        self.http = HTTPConnection(node.ip, 8000, timeout=5)
        self.http.connect()

    def add(self, shop, order):
        http_request(self.http, "POST", f"/{shop}/{order}")  # a 503 is no refusal: Redis may have the order

    def read(self, shop):
        return {int(order) for order in http_request(self.http, "GET", f"/{shop}").json()["shipped"]}
