"""An HTTP proxy in front of a node, which records requests, and refuses, delays or changes some."""

import contextlib
import io
import select
import socket
import ssl
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Self

from harness.weir_test import Server, wait_until

PIECE_BYTES = 4096


@dataclass
class Seen:
    """A request. The names of its headers are in lower case."""

    method: str
    target: str
    headers: dict[str, str]
    body: bytes

    @property
    def is_produce(self) -> bool:
        return self.method == "POST" and self.target.startswith("/events")

    @property
    def is_shared(self) -> bool:
        return self.is_produce and self.target == "/events"


class HttpFront:
    """With a certificate and its key, it speaks TLS to its clients."""

    def __init__(self, node: Server, certificate: tuple[str, str] | None = None) -> None:
        self.node = node
        self.requests: list[Seen] = []
        self.connections = 0
        self.in_flight = self.most_in_flight = 0  # produces whose answer has not begun
        self.refusals = 0  # how many further requests get a 429
        self.retry_after: int | None = None
        self.latency = 0.0  # seconds before the answer to each produce
        self.bytes_per_second: int | None = None  # of bodies, in both directions
        self.cuts: Callable[[Seen], bool] = lambda _: False  # whether to drop the answer
        self.edit: Callable[[bytes], bytes] = lambda piece: piece  # of answers; keep the length
        self._released, self._closed = threading.Event(), threading.Event()
        self._released.set()
        self._lock = threading.Lock()
        self._tls = None
        if certificate:
            self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            self._tls.load_cert_chain(*certificate)
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=2048)
        self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8 * PIECE_BYTES)
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._closed.set()
        self._released.set()
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def hold(self) -> None:
        """Holds the answers to produces back."""
        self._released.clear()

    def release_after(self, count: int) -> None:
        """Waits until it holds that many answers, and lets all pass."""
        wait_until(lambda: self.in_flight >= count, f"{count} produces at once", 45)
        self._released.set()

    def produces(self) -> list[Seen]:
        return [request for request in self.requests if request.is_produce]

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self._listener.accept()[0]
                self.connections += 1
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, self.node.connect(timeout=60) as server:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._tls:
                client = self._tls.wrap_socket(client, server_side=True)
            with client, client.makefile("rb") as reader:
                while True:
                    self._exchange(client, server, *self._read_request(reader))

    def _read_request(self, reader: io.BufferedReader) -> tuple[Seen, bytes]:
        whole = b""
        while not whole.endswith(b"\r\n\r\n"):
            whole += _nonempty(reader.readline())
        first, headers = _parse_head(whole)
        whole += self._read_body(reader, int(headers.get("content-length", 0)))
        size = headers.get("transfer-encoding") == "chunked"
        while size:
            line = _nonempty(reader.readline())
            size = int(line, 16)
            whole += line + self._read_body(reader, size + 2)
        method, target, _ = first.split()
        return Seen(method, target, headers, whole.partition(b"\r\n\r\n")[2]), whole

    def _read_body(self, reader: io.BufferedReader, size: int) -> bytes:
        body = bytearray()
        while len(body) < size:
            body += (piece := _nonempty(reader.read(min(size - len(body), PIECE_BYTES))))
            self._pace(piece)
        return bytes(body)

    def _pace(self, piece: bytes) -> None:
        if self.bytes_per_second:
            self._closed.wait(len(piece) / self.bytes_per_second)

    def _exchange(
        self, client: socket.socket, server: socket.socket, request: Seen, whole: bytes
    ) -> None:
        with self._lock:
            self.requests.append(request)
            is_refused = self.refusals > 0
            self.refusals -= is_refused
        if is_refused:
            head = "HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/html\r\n"
            head += f"Retry-After: {self.retry_after}\r\n" if self.retry_after else ""
            client.sendall(f"{head}Content-Length: 9\r\n\r\n<p>No</p>".encode())
            return
        server.sendall(whole)
        if request.is_produce:
            self._delay_answer(server)
        if self.cuts(request):
            raise ConnectionError
        self._relay_answer(client, server)

    def _delay_answer(self, server: socket.socket) -> None:
        with self._lock:
            self.in_flight += 1
            self.most_in_flight = max(self.most_in_flight, self.in_flight)
        select.select([server], [], [], 60)
        self._released.wait()
        self._closed.wait(self.latency)
        with self._lock:
            self.in_flight -= 1

    def _relay_answer(self, client: socket.socket, server: socket.socket) -> None:
        answer = b""
        while not _is_complete(answer):
            if server not in select.select([server, client], [], [])[0]:
                raise ConnectionError  # the client has left
            answer += (piece := _nonempty(server.recv(PIECE_BYTES)))
            self._pace(piece)
            client.sendall(self.edit(piece))


def read_answer(server: socket.socket) -> bytes:
    answer = b""
    while not _is_complete(answer):
        answer += _nonempty(server.recv(PIECE_BYTES))
    return answer


def _nonempty(data: bytes) -> bytes:
    if not data:
        raise ConnectionError
    return data


def _parse_head(head: bytes) -> tuple[str, dict[str, str]]:
    first, *lines = head.decode("latin-1").strip().split("\r\n")
    fields = (line.partition(":") for line in lines)
    return first, {name.lower(): value.strip() for name, _, value in fields}


def _is_complete(answer: bytes) -> bool:
    """Chunked answers of a node are JSON, so their end cannot occur in their data."""
    head, ending, body = answer.partition(b"\r\n\r\n")
    if not ending:
        return False
    headers = _parse_head(head)[1]
    if headers.get("transfer-encoding") == "chunked":
        return answer.endswith(b"\r\n0\r\n\r\n")
    return len(body) >= int(headers.get("content-length", 0))
