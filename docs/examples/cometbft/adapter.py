"""CometBFT with one of its built-in applications, through JSON-RPC.  Each node is a validator."""

import json
from base64 import b64decode, b64encode
from hashlib import sha256
from http.client import HTTPConnection
from pathlib import Path

from nacl.signing import SigningKey


def keys(node):
    secret = sha256(f"{node.cluster} {node.name}".encode()).digest()
    public = bytes(SigningKey(secret).verify_key)
    return {
        "address": sha256(public).hexdigest()[:40],
        "pub_key": {"type": "tendermint/PubKeyEd25519", "value": b64encode(public).decode()},
        "priv_key": {"type": "tendermint/PrivKeyEd25519", "value": b64encode(secret + public).decode()},
    }


def files(node):
    validators = [{"pub_key": keys(member)["pub_key"], "power": "1"} for member in node.nodes]
    genesis = {"chain_id": node.cluster, "genesis_time": "2020-01-01T00:00:00Z", "validators": validators}
    return {
        "config/config.toml": Path(__file__).with_name("node.conf").read_text(),
        "config/genesis.json": json.dumps(genesis),
        "config/node_key.json": json.dumps(keys(node)),
        "config/priv_validator_key.json": json.dumps(keys(node)),
        "data/priv_validator_state.json": "{}",
    }


def command(node):
    peers = ",".join(f"{keys(peer)['address']}@{peer.ip}:26656" for peer in node.peers)
    application = node.options.get("application", "noop")
    return f"""cometbft start --home . --proxy_app {application} --p2p.persistent_peers={peers}
        --p2p.laddr tcp://{node.ip}:26656 --rpc.laddr tcp://{node.ip}:26657"""


class Client:
    def __init__(self, node):
        self.http = HTTPConnection(node.ip, 26657, timeout=5)
        self.http.connect()
        self.chain = []

    def call(self, method, **params):
        self.http.request("POST", "/", json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}))
        answer = json.load(self.http.getresponse())
        if "error" in answer:
            raise RuntimeError(answer["error"])
        return answer["result"]

    def ready(self):
        status = self.call("status")["sync_info"]
        return not status["catching_up"] and status["latest_block_height"] != "0"

    def append(self, key, value):
        answer = self.call("broadcast_tx_commit", tx=b64encode(f"{key}={value}".encode()).decode())
        if answer["check_tx"]["code"] or answer["tx_result"]["code"]:
            raise RuntimeError(answer)

    def read(self, key):
        """Follow the hashes down from the newest block, until one is known."""
        blocks = [self.call("block")]
        while (below := int(blocks[-1]["block"]["header"]["height"]) - 1) > 0:
            if below <= len(self.chain) and self.chain[below - 1][0] == blocks[-1]["block"]["header"]["last_block_id"]:
                break
            blocks.append(self.call("block", height=str(below)))
        self.chain[below:] = [(block["block_id"], block["block"]["data"]["txs"]) for block in reversed(blocks)]
        pairs = (b64decode(tx).decode().split("=") for _, txs in self.chain for tx in txs)
        return [int(value) for name, value in pairs if name == key]
