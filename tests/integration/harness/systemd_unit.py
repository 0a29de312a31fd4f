"""Receives the status lines that a follower sends to systemd."""

import contextlib
import re
import socket

from harness.weir_test import wait_until

SECONDS = 40


class Unit:
    """The socket on which systemd would listen."""

    def __init__(self, path: str) -> None:
        self.env = {"NOTIFY_SOCKET": path}
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(re.sub("^@", "\0", path))
        self.socket.setblocking(False)
        self.last = ""

    def status(self) -> str:
        with contextlib.suppress(BlockingIOError):
            while True:
                self.last = self.socket.recv(4096).decode()
        return self.last

    def wait(self, pattern: str) -> None:
        wait_until(lambda: re.fullmatch(f"STATUS={pattern}", self.status()), pattern, SECONDS)
