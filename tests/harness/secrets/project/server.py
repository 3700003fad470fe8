import socket
from pathlib import Path

import talk

talk.start(Path.cwd())
socket.create_server(("", 7000)).accept()
