"""Prepares a mesh that is started by hand.  The services `keys` and `links` of compose.yaml run this file.

    wire.py keys     write the keys, tokens and configurations of all nodes to /node/node0 ...; existing keys stay.
                     Each configuration has a roster of all nodes, which /node/authority.key has signed
    wire.py links    make a proxy on the relay for every directed link

The relay has the address NETWORK.2, and the nodes have NETWORK.10 and the following ones.  TRANSPORT is quic or tcp.
"""

import json
import os
import sys
import time
import urllib.request
from pathlib import Path

from knhk_mesh.formats.certificates import Roster, sign_roster
from knhk_mesh.formats.commits import network_id
from knhk_mesh.identity import Signer

NODES = int(os.environ.get("NODES", "4"))
FAULTY = (NODES - 1) // 3
MESH_NAME = "compose"
NETWORK = os.environ["NETWORK"]
TRANSPORT = os.environ["TRANSPORT"]
HOME = Path("/node")
MESH_PORT, CONTROL_PORT, API_PORT, FIRST_PROXY_PORT = 7000, 7001, 8474, 20_000
RELAY = f"{NETWORK}.2"


def links() -> list[tuple[int, int]]:
    """Return every directed link."""
    return [(source, target) for source in range(NODES) for target in range(NODES) if source != target]


def proxy_port(source: int, target: int) -> int:
    """Return the relay's port for what `source` sends to `target`."""
    return FIRST_PROXY_PORT + 100 * source + target


def secret(path: Path) -> bytes:
    """Return the secret in a file.  A missing file gets a new one, which only its owner can ever read."""
    if not path.exists():
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
            file.write(os.urandom(32).hex() + "\n")
    return bytes.fromhex(path.read_text().strip())


def make_keys() -> None:
    """Write the files with which every node starts."""
    homes = [HOME / f"node{number}" for number in range(NODES)]
    for home in homes:
        home.mkdir(exist_ok=True)
        secret(home / "node.token")
    members = [Signer(secret(home / "node.key")).agent_id for home in homes]
    authority = Signer(secret(HOME / "authority.key"))
    roster = sign_roster(authority, network=network_id(MESH_NAME), epoch=1, faulty=FAULTY, members=members)
    agents = [member.hex() for member in members]
    for number, home in enumerate(homes):
        (home / "node.toml").write_text(configuration(number, agents, roster))


def configuration(number: int, agents: list[str], roster: Roster) -> str:
    """Return the text of node.toml, as docs/reference/node-contract.md describes it."""
    own = {
        "network": MESH_NAME,
        "agent": agents[number],
        "key": "node.key",
        "token": "node.token",
        "data": "/data",
        "transport": TRANSPORT,
        "listen": f"0.0.0.0:{MESH_PORT}",
        "control": f"0.0.0.0:{CONTROL_PORT}",
    }
    lines = [f"{name} = {json.dumps(value)}" for name, value in own.items()]
    lines.append(f"faulty = {FAULTY}")
    lines += ["", "[roster]", f"epoch = {roster.epoch}"]
    lines += [f'authority = "{roster.authority.hex()}"', f'signature = "{roster.signature.hex()}"']
    for peer, agent in enumerate(agents):
        if peer != number:
            address = f"{RELAY}:{proxy_port(number, peer)}"
            lines += ["", "[[peers]]", f'agent = "{agent}"', f'address = "{address}"']
    return "\n".join(lines) + "\n"


def make_links() -> None:
    """Make the relay's proxies.  If the relay is still starting, try again."""
    proxies = [
        {
            "name": f"{source}-{target}",
            "listen": f"{RELAY}:{proxy_port(source, target)}",
            "upstream": f"{NETWORK}.{10 + target}:{MESH_PORT}",
        }
        for source, target in links()
    ]
    request = urllib.request.Request(
        f"http://{RELAY}:{API_PORT}/populate",
        data=json.dumps(proxies).encode(),
        headers={"Content-Type": "application/json"},
    )
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    until = time.monotonic() + 30
    while True:
        try:
            with opener.open(request, timeout=5) as answer:
                made = json.load(answer)["proxies"]
            assert len(made) == len(proxies), made
            return
        except OSError:
            if time.monotonic() > until:
                raise
            time.sleep(0.2)


if __name__ == "__main__":
    {"keys": make_keys, "links": make_links}[sys.argv[1]]()
