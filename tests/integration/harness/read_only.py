"""A node with --read-only, and the state of a directory that it must not change."""

import hashlib
import os

from harness.weir_test import SERVER, Server


def state_of(directory):
    """Every byte and every time stamp but that of the last reading, which file systems keep."""
    state = {}
    for path, _, files in os.walk(directory):
        for name in [".", *files]:
            name = os.path.join(path, name)
            status = os.lstat(name)
            content = b""
            if os.path.isfile(name):
                with open(name, "rb") as file:
                    content = hashlib.sha256(file.read()).digest()
            key = os.path.relpath(name, directory)
            state[key] = (content, status.st_mtime_ns, status.st_ctime_ns, status.st_mode)
    return state


class Reader(Server):
    """A server that only reads."""

    def arguments(self):
        options = ("--port", str(self.port), "--max-memory", str(self.memory), *self.options)
        return [SERVER, "--read-only", self.data, *options]
