"""HTTP/1.1 with one node. A malformed or cut-off answer raises ConnectionError."""

import contextlib
import math
import os
import re
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import quote, urlsplit

from ._credentials import Credentials
from ._pool import Pool
from ._runtime import Connection, Runtime

IDLE_SECONDS_MAX = 30.0  # well below the time after which a node closes an idle connection
CONNECTIONS_DEFAULT = 32
HEAD_BYTES_MAX = 64 * 1024
JSON_LINES = {"Content-Type": "application/x-ndjson"}

_STATUS_LINE = re.compile(rb"HTTP/1\.[01] (\d{3})")
_NEEDED_LINE = re.compile(
    rb"\r\n(weir-[a-z-]+|content-length|transfer-encoding|connection|retry-after):([^\r]*)"
)
_WARNING_LINE = re.compile(rb"\r\nweir-warning:[ \t]*([^\r]+)", re.IGNORECASE)
_CHUNK_LINE = re.compile(rb"(?:\r\n)?([0-9a-fA-F]+)[^\r]*\r\n")


@dataclass
class Request:
    """In `query`, a list repeats a parameter, True is a flag, and None and False are left out."""

    method: str
    path: str
    query: Mapping[str, object] = field(default_factory=dict)
    body: bytes = b""
    headers: Mapping[str, str] = field(default_factory=dict)
    is_for_worker: bool = False  # it fetches jobs or concerns leases, so it never waits in a pool

    def with_headers(self, headers: Mapping[str, str]) -> "Request":
        return Request(self.method, self.path, self.query, self.body, headers, self.is_for_worker)

    def target(self) -> str:
        parameters = []
        for name, values in self.query.items():
            if values is None:
                continue
            for value in values if isinstance(values, list) else [values]:
                if value is True:
                    parameters.append(name)
                elif isinstance(value, bytes):
                    parameters.append(f"{name}={quote(value)}")
                elif value is not None and value is not False:
                    parameters.append(f"{name}={quote(str(value), errors='surrogateescape')}")
        return f"{self.path}?{'&'.join(parameters)}" if parameters else self.path


def header_value(subject: str, text: str) -> str:
    if re.search(r"[\x00-\x1f\x7f]", text):
        raise ValueError(f"the {subject} must not contain control characters, such as a newline")
    return text


class Node:
    """The address of a node, and the idle connections to it. Threads may share it."""

    def __init__(
        self,
        runtime: Runtime,
        url: str,
        credentials: Credentials,
        tls: ssl.SSLContext | None,
        max_connections: int = CONNECTIONS_DEFAULT,
    ) -> None:
        parts = urlsplit(url)
        if parts.username is not None or parts.query:
            raise ValueError("a URL must not have a user or a query: pass a token as token=")
        # A malformed URL may contain a token, so the error does not quote it.
        has_bad_port = re.search(r":\d*[^\d:]", parts.netloc.rpartition("]")[2])
        if parts.scheme not in ("http", "https") or not parts.hostname or has_bad_port:
            raise ValueError("the URL of a node looks like 'http://localhost:3000'")
        self.url = url
        self.credentials = credentials
        self.pool = Pool(runtime, max_connections)
        self.silent_since = math.inf  # the start of the first attempt after the last answer
        self.uuid: str | None = None  # of the node at this address; empty if it does not tell
        self.changes = 0  # how often a produce has met another node than that
        self._runtime = runtime
        self._tls = (tls or ssl.create_default_context()) if parts.scheme == "https" else None
        self._address = parts.hostname, parts.port or (443 if self._tls else 80)
        self._prefix = parts.path.rstrip("/")
        self._host = parts.netloc
        self._idle: list[tuple[Connection, float, int]] = []
        self._is_closed = False

    def encode(self, request: Request) -> bytes:
        head = f"{request.method} {self._prefix}{request.target()} HTTP/1.1\r\n"
        head += f"Host: {self._host}\r\n{self.credentials.header}"
        for name, value in request.headers.items():
            head += f"{name}: {value}\r\n"
        return f"{head}Content-Length: {len(request.body)}\r\n\r\n".encode() + request.body

    def take_idle(self) -> Connection | None:
        with contextlib.suppress(IndexError):
            while True:
                connection, since, process = self._idle.pop()
                # After a fork, the parent still uses the connection.
                is_fresh = process == os.getpid() and time.monotonic() - since < IDLE_SECONDS_MAX
                if is_fresh and connection.is_reusable():
                    return connection
                connection.close()
        return None

    async def connect(self, seconds: float, tcp_seconds: float = math.inf) -> Connection:
        return await self._runtime.connect(*self._address, self._tls, seconds, tcp_seconds)

    def release(self, connection: Connection) -> None:
        if self._is_closed or len(self._idle) >= self.pool.size:
            connection.close()
        else:
            self._idle.append((connection, time.monotonic(), os.getpid()))

    def close(self) -> None:
        self._is_closed = True
        idle, self._idle = self._idle, []
        for connection, _, _ in idle:
            connection.close()


class Exchange:
    """A request and its answer. The connection returns to the node after the last byte."""

    def __init__(self, node: Node, connection: Connection, seconds: float) -> None:
        self.node = node
        self.status = 0
        self.cluster: str | None = None  # the header Weir-Cluster
        self.node_uuid = ""  # the header Weir-Node
        self.last_id = ""  # the header Weir-Last-Id
        self.warnings: list[str] = []  # the headers Weir-Warning
        self.retry_after = 0.0  # the header Retry-After, if it has seconds
        self.seconds = seconds  # the longest silence that is tolerated
        self._connection: Connection | None = connection
        self._buffer = b""
        self._is_chunked = False
        self._keeps_alive = False
        self._left = 0  # bytes of the body or the current chunk; -1 means until the close

    async def start(self, request: Request) -> None:
        """Sends the request, and reads the head of the answer."""
        assert self._connection
        # A node that refuses a large body may answer and close before it has all of it.
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            await self._connection.send(self.node.encode(request), self.seconds)
        while self.status < 200:  # interim answers, such as 100 Continue, have no body
            head = await self._read_head()
        headers = {name: value.strip() for name, value in _NEEDED_LINE.findall(head.lower())}
        self.cluster = headers.get(b"weir-cluster", b"").decode("latin-1") or None
        self.node_uuid = headers.get(b"weir-node", b"").decode("latin-1")
        if self.node_uuid and not self.node.uuid:
            self.node.uuid = self.node_uuid
        self.last_id = headers.get(b"weir-last-id", b"").decode("latin-1")
        if b"weir-warning" in headers:
            self.warnings = [text.decode(errors="replace") for text in _WARNING_LINE.findall(head)]
        if (retry_after := headers.get(b"retry-after", b"")).isdigit():
            self.retry_after = float(retry_after)
        self._is_chunked = headers.get(b"transfer-encoding") == b"chunked"
        self._keeps_alive = head.startswith(b"HTTP/1.1") and headers.get(b"connection") != b"close"
        if not self._is_chunked and self.status != 204:
            length = headers.get(b"content-length", b"")
            self._left = int(length) if length.isdigit() else -1

    async def read(self) -> bytes:
        """Returns the next bytes of the body, or b"" at its end."""
        while self._connection:
            if piece := self._take_chunks() if self._is_chunked else self._take_plain():
                return piece
            if self._connection:
                await self._receive()
        return b""

    async def read_all(self) -> bytes:
        pieces = []
        while self._connection and (piece := await self.read()):
            pieces.append(piece)
        return b"".join(pieces)

    def close(self) -> None:
        if self._connection:
            self._connection.close()
            self._connection = None

    async def _read_head(self) -> bytes:
        while b"\r\n\r\n" not in self._buffer and len(self._buffer) < HEAD_BYTES_MAX:
            await self._receive()
        head, ending, self._buffer = self._buffer.partition(b"\r\n\r\n")
        status = _STATUS_LINE.match(head)
        if not status or not ending:
            raise ConnectionError(f"the answer is not HTTP: {head[:40]!r}")
        self.status = int(status[1])
        return head

    async def _receive(self) -> None:
        assert self._connection
        received = await self._connection.receive(self.seconds)
        if received:
            self.node.silent_since = math.inf
            self._buffer += received
        elif self._left < 0:
            self.close()
        else:
            raise ConnectionError("the connection ended before the answer was complete")

    def _finish(self) -> None:
        assert self._connection
        if self._keeps_alive and not self._buffer:
            # In this order, Ctrl-C cannot close a connection that is already idle.
            connection, self._connection = self._connection, None
            self.node.release(connection)
        self.close()

    def _take_plain(self) -> bytes:
        if self._left < 0:
            piece, self._buffer = self._buffer, b""
            return piece
        piece, self._buffer = self._buffer[: self._left], self._buffer[self._left :]
        self._left -= len(piece)
        if self._left == 0:
            self._finish()
        return piece

    def _take_chunks(self) -> bytes:
        buffer, offset, pieces = self._buffer, 0, []
        while offset < len(buffer):
            if self._left:
                pieces.append(buffer[offset : offset + self._left])
                offset += len(pieces[-1])
                self._left -= len(pieces[-1])
                continue
            line = _CHUNK_LINE.match(buffer, offset)
            if not line:
                if buffer.find(b"\n", offset + 2) >= 0 or len(buffer) - offset > HEAD_BYTES_MAX:
                    raise ConnectionError("the answer has a malformed chunk")
                break
            self._left = int(line[1], 16)
            if self._left == 0:
                end = buffer.find(b"\r\n\r\n", line.end() - 2)
                if end < 0:
                    break
                self._buffer = buffer[end + 4 :]
                self._finish()
                return b"".join(pieces)
            offset = line.end()
        self._buffer = buffer[offset:]
        return b"".join(pieces)
