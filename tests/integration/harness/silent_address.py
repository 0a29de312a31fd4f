"""An address at which nothing ever answers, as if the network dropped the packets."""

import contextlib
import socket
from typing import Self


class SilentAddress:
    """Unlike dropped packets, it shows who is waiting."""

    def __init__(self) -> None:
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.setblocking(False)
        self._connections: list[socket.socket] = []
        self.port: int = self._listener.getsockname()[1]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for each in self._listener, *self._connections:
            each.close()

    def waiting(self) -> list[int]:
        """Returns the connections that are still open, numbered from 0 in their order."""
        with contextlib.suppress(BlockingIOError):
            while True:
                self._connections.append(self._listener.accept()[0])
        return [number for number, each in enumerate(self._connections) if self._waits(each)]

    def _waits(self, connection: socket.socket) -> bool:
        try:
            while connection.recv(65536, socket.MSG_DONTWAIT):
                pass
        except BlockingIOError:
            return True
        except ConnectionError:
            pass
        return False
