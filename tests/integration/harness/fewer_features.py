"""Lets today's command stand in for a client that announces fewer features in its hello."""

import contextlib
import select
import socket
import socketserver
import struct
import threading
from collections.abc import Iterator

from harness.weir_test import Server
from harness.wire import pack, unpack

LZ4, CHUNKS, EXTEND = 1, 2, 4
FEATURES = 5  # their place in a hello, and in its reply


def receive(source: socket.socket) -> list:
    (length,) = struct.unpack(">I", source.recv(4, socket.MSG_WAITALL))
    return unpack(source.recv(length, socket.MSG_WAITALL))


def send(target: socket.socket, message: list) -> None:
    packed = pack(message)
    target.sendall(struct.pack(">I", len(packed)) + packed)


def relay(client: socket.socket, node: socket.socket, features: int) -> None:
    hello = receive(client)
    hidden = hello[FEATURES] & ~features
    hello[FEATURES] &= features
    send(node, hello)
    reply = receive(node)
    reply[FEATURES] |= hidden  # or the command would take the node for too old
    send(client, reply)
    others = {client: node, node: client}
    while True:
        for ready in select.select(list(others), [], [])[0]:
            data = ready.recv(1 << 16)
            if not data:
                return
            others[ready].sendall(data)


@contextlib.contextmanager
def only_features(node: Server, features: int) -> Iterator[dict[str, str]]:
    """Yields the environment of a command that reaches the node with at most these features."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), node.connect() as connection:
                for side in (self.request, connection):
                    side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                relay(self.request, connection, features)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield {"WEIR_PORT": str(server.server_address[1])}
        finally:
            server.shutdown()
