"""A receiver of webhooks on loopback, which records the requests."""

import base64
import contextlib
import dataclasses
import http.server
import json
import os
import pathlib
import socket
import ssl
import tempfile
import threading
import time
from collections.abc import Callable
from typing import Any

from harness.weir_test import free_port, wait_until

HANG_UP = 0  # as a status: close the connection without an answer


@dataclasses.dataclass
class Request:
    path: str
    headers: dict[str, str]  # with names in lower case
    body: bytes
    time: float  # of time.monotonic

    @property
    def message_id(self) -> str:
        return self.headers["webhook-id"]

    @property
    def id(self) -> str:
        """The first id that the event had."""
        return self.message_id.partition("-")[0]

    @property
    def event(self) -> Any:
        return json.loads(self.body)


Answer = tuple[int, dict[str, str]]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: "Listener"

    def handle(self) -> None:
        with contextlib.suppress(OSError):  # tests kill both sides
            super().handle()

    def do_POST(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        length = int(headers["content-length"])
        request = Request(self.path, headers, self.rfile.read(length), time.monotonic())
        if len(request.body) < length:
            raise ConnectionResetError
        self.server.webhook.requests.append(request)
        status, answer_headers = self.server.webhook.answer(request)
        if status == HANG_UP:
            raise ConnectionAbortedError
        answer_headers = {"Content-Length": "0", **answer_headers}
        self.send_response_only(status)
        for name, value in answer_headers.items():
            self.send_header(name, value)
        self.end_headers()
        if size := int(answer_headers["Content-Length"]):
            self.wfile.write(bytes(size))


class Listener(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, webhook: "Webhook") -> None:
        super().__init__(("127.0.0.1", webhook.port), Handler)
        self.webhook = webhook
        self.connections: list[socket.socket] = []

    def get_request(self) -> tuple[socket.socket, Any]:
        connection, address = super().get_request()
        if tls := self.webhook.tls:
            connection = tls.wrap_socket(connection, True, do_handshake_on_connect=False)
        self.connections.append(connection)
        return connection, address


class Webhook:
    """`answer` runs in the request's thread. `certificate` is its file and that of its key."""

    def __init__(
        self,
        answer: Callable[[Request], Answer] | None = None,
        certificate: tuple[str, str] | None = None,
    ) -> None:
        self.answer = answer or (lambda _: (204, {}))
        self.requests: list[Request] = []
        self.port = free_port()
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self.port}/hook"
        self.tls = None
        if certificate:
            self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self.tls.load_cert_chain(*certificate)
        self.key = os.urandom(32)
        self.secret = "whsec_" + base64.b64encode(self.key).decode()
        self.folder = tempfile.TemporaryDirectory(prefix="weir-webhook-")
        self.secret_file = os.path.join(self.folder.name, "secret")
        pathlib.Path(self.secret_file).write_text(self.secret + "\n")
        self.listener: Listener | None = None

    def __enter__(self) -> "Webhook":
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self.folder.cleanup()

    def start(self) -> None:
        self.listener = Listener(self)
        threading.Thread(target=self.listener.serve_forever, args=(0.05,), daemon=True).start()

    def stop(self) -> None:
        """Also cuts the open connections."""
        if self.listener:
            self.listener.shutdown()
            self.listener.server_close()
            for connection in self.listener.connections:
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)
            self.listener = None

    kill = stop

    def ids(self) -> list[str]:
        return [request.id for request in self.requests]

    def wait_count(self, count: int) -> list[Request]:
        wait_until(lambda: len(self.requests) >= count, f"{count} requests", 60)
        return list(self.requests)
