"""A TCP proxy on loopback that makes a server seem slow or frozen."""

import contextlib
import socket
import threading
from collections.abc import Callable
from typing import Self


class SlowProxy:
    """Delays each connection's first answer, and those for which `delay_of` returns seconds.

    Only the first delay holds back later answers. While `is_frozen`, nothing passes.
    """

    def __init__(
        self,
        target_port: int,
        greeting_seconds: float = 0,
        delay_of: Callable[[bytes], float] = lambda _: 0,
    ) -> None:
        self.target_port = target_port
        self.greeting_seconds = greeting_seconds
        self.delay_of = delay_of
        self.is_frozen = False
        self.closed = threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]

    def __enter__(self) -> Self:
        self.spawn(self.accept)
        return self

    def __exit__(self, *_: object) -> None:
        self.closed.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    @staticmethod
    def spawn(function: Callable[..., None], *arguments: object) -> None:
        def run() -> None:
            with contextlib.suppress(OSError):  # a side has closed its connection
                function(*arguments)

        threading.Thread(target=run, daemon=True).start()

    def accept(self) -> None:
        while not self.closed.is_set():
            self.spawn(self.serve, self.listener.accept()[0])

    def serve(self, client: socket.socket) -> None:
        with client:
            self.closed.wait(self.greeting_seconds)
            with socket.create_connection(("127.0.0.1", self.target_port)) as server:
                self.spawn(self.forward, client, server, lambda _: 0)
                self.forward(server, client, self.delay_of)

    def forward(
        self, source: socket.socket, target: socket.socket, delay_of: Callable[[bytes], float]
    ) -> None:
        try:
            while data := source.recv(1 << 16):
                if self.is_frozen:
                    self.closed.wait()
                if seconds := delay_of(data):
                    self.spawn(self.send_later, target, data, seconds)
                else:
                    target.sendall(data)
        finally:
            target.shutdown(socket.SHUT_RDWR)

    def send_later(self, target: socket.socket, data: bytes, seconds: float) -> None:
        self.closed.wait(seconds)
        target.sendall(data)
