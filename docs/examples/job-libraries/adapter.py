"""One Redis server, a shop that enqueues jobs, and two workers.  The subject file has the library's commands."""

import shlex
import sys
from http.client import HTTPConnection
from pathlib import Path

from redis import Redis

from knhk import http_request

HERE = Path(__file__).parent


def redis_host(node):
    return node.of_role("redis")[0].ip


def environment(node):
    return {"REDIS_HOST": redis_host(node), "NODE_NAME": node.name, "PYTHONPATH": str(HERE)}


def command(node):
    if node.role == "redis":
        return f"redis-server --bind {node.ip} --protected-mode no --appendonly yes --appendfsync always --save ''"
    places = {"python": sys.executable, "here": HERE, "redis": redis_host(node)}
    return [word.format(**places) for word in shlex.split(node.options[node.role])]


class Client:
    def __init__(self, node):
        self.redis = Redis(redis_host(node), socket_timeout=5, retry=None, decode_responses=True)
        self.shop = HTTPConnection(node.ip, 8000, timeout=30)
        self.shop.connect()

    def submit(self, queue, job):
        http_request(self.shop, "POST", f"/{queue}/{job}")

    def effects(self, queue):
        return [shipment.split() for shipment in self.redis.lrange(f"shipped:{queue}", 0, -1)]

    def close(self):
        self.shop.close()
        self.redis.close()
