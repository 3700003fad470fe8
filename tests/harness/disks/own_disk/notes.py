"""Keeps sets in the file that a project's `place.json` names, and logs into its working directory."""

import json
import os
from pathlib import Path

SETTINGS = json.loads(Path(__file__).with_name("place.json").read_text())


class Notes:
    def __init__(self, data):
        assert (Path.home() / "toolchain/version").read_text() == "1"
        self.file = (data / Path(SETTINGS["file"]).expanduser()).resolve()
        self.log = data / "server.log"
        if not self.file.parent.exists():
            self.file.parent.mkdir()
        self.sets = json.loads(self.file.read_text() or "{}") if self.file.exists() else {}

    def add(self, key, value):
        with self.log.open("a") as log:
            print("add", key, file=log)
        self.sets[key] = [*self.sets.get(key, []), value]
        with self.file.with_suffix(".new").open("w") as file:
            json.dump(self.sets, file)
            file.flush()
            self.sync(file.fileno())
        self.file.with_suffix(".new").replace(self.file)
        directory = os.open(self.file.parent, os.O_RDONLY)
        self.sync(directory)
        os.close(directory)

    def sync(self, descriptor):
        if SETTINGS["syncs"]:
            os.fsync(descriptor)

    def read(self, key):
        return self.sets.get(key, [])
