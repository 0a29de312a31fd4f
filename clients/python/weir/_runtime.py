"""Sockets, pauses and background work: all that differs between asyncio and blocking use.

The rest of the package is written once, as coroutines. The coroutines of `BlockingRuntime` block
instead of suspending, so `run` can complete them without an event loop.
"""

import asyncio
import contextlib
import ipaddress
import itertools
import select
import socket
import ssl
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any, Protocol, TypeVar

T = TypeVar("T")
Action = Callable[[], Coroutine[Any, Any, None]]
Address = tuple[str, int]

PIECE_BYTES = 256 * 1024
NEXT_ADDRESS_SECONDS = 0.25  # as RFC 8305 recommends
SOCKET_SECONDS_MAX = 2e6  # a longer timeout overflows, so it counts as no limit


class Connection(Protocol):
    """`send` and `receive` raise TimeoutError after `seconds` without progress."""

    async def send(self, data: bytes, seconds: float) -> None:
        ...

    async def receive(self, seconds: float) -> bytes:
        ...

    def is_reusable(self) -> bool:
        ...

    def close(self) -> None:
        ...


class Runtime(Protocol):
    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, seconds: float
    ) -> Connection:
        ...

    async def sleep(self, seconds: float) -> None:
        ...

    async def offload(self, function: Callable[[], T]) -> T:
        """Calls a function that blocks, such as the read of a file."""

    def repeat(self, seconds: float, action: Action) -> Callable[[], object]:
        """Runs the action periodically in the background. Returns a function that stops it."""


def run(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise AssertionError("a coroutine of the blocking client has suspended")


def _is_readable(descriptor: int) -> bool:
    """An idle connection becomes readable when the node closes it."""
    if not hasattr(select, "poll"):
        return bool(select.select([descriptor], [], [], 0)[0])
    poll = select.poll()  # select() fails for descriptors above 1023
    poll.register(descriptor, select.POLLIN)
    return bool(poll.poll(0))


class _BlockingConnection:
    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected

    def _set_timeout(self, seconds: float) -> None:
        self._socket.settimeout(seconds if seconds <= SOCKET_SECONDS_MAX else None)

    async def send(self, data: bytes, seconds: float) -> None:
        self._set_timeout(seconds)
        for offset in range(0, len(data), PIECE_BYTES):
            self._socket.sendall(data[offset : offset + PIECE_BYTES])

    async def receive(self, seconds: float) -> bytes:
        self._set_timeout(seconds)
        return self._socket.recv(PIECE_BYTES)

    def is_reusable(self) -> bool:
        return not _is_readable(self._socket.fileno())

    def close(self) -> None:
        self._socket.close()

    __del__ = close


class BlockingRuntime:
    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, seconds: float
    ) -> Connection:
        connected = socket.create_connection((host, port), seconds)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            connected = tls.wrap_socket(connected, server_hostname=host)
        return _BlockingConnection(connected)

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    async def offload(self, function: Callable[[], T]) -> T:
        return function()

    def repeat(self, seconds: float, action: Action) -> Callable[[], object]:
        stopped = threading.Event()

        def loop() -> None:
            while not stopped.wait(seconds):
                run(action())

        threading.Thread(target=loop, name="weir", daemon=True).start()
        return stopped.set


class _AsyncioConnection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self._loop = asyncio.get_running_loop()

    async def send(self, data: bytes, seconds: float) -> None:
        for offset in range(0, len(data), PIECE_BYTES):
            if self._writer.is_closing():  # uvloop's write would raise RuntimeError
                raise ConnectionResetError("the connection is closed")
            self._writer.write(data[offset : offset + PIECE_BYTES])
            async with asyncio.timeout(seconds):
                await self._writer.drain()

    async def receive(self, seconds: float) -> bytes:
        async with asyncio.timeout(seconds):
            return await self._reader.read(PIECE_BYTES)

    def is_reusable(self) -> bool:
        if self._loop is not asyncio.get_running_loop() or self._writer.is_closing():
            return False
        return not _is_readable(self._writer.get_extra_info("socket").fileno())

    def close(self) -> None:
        if self._writer.is_closing():
            return
        with contextlib.suppress(RuntimeError):  # the loop is closed already
            self._writer.transport.abort()

    __del__ = close


async def _resolve(host: str, port: int) -> list[Address]:
    """Returns numeric addresses, alternating between IPv6 and IPv4."""
    with contextlib.suppress(ValueError):
        ipaddress.ip_address(host)
        return [(host, port)]  # a lookup would wait for a free thread
    families: dict[int, list[Address]] = {}
    found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
    for family, _, _, _, address in found:
        # Unlike address[0], this includes the interface of a link-local address.
        name, service = socket.getnameinfo(address, socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)
        families.setdefault(family, []).append((name, int(service)))
    return [each for row in itertools.zip_longest(*families.values()) for each in row if each]


def _discard(attempt: asyncio.Task[Connection]) -> None:
    if not attempt.cancelled() and not attempt.exception():
        attempt.result().close()


async def _connect_to_any(
    addresses: list[Address], connect: Callable[[Address], Coroutine[Any, Any, Connection]]
) -> Connection:
    """Also tries the next address if an attempt is slow. uvloop lacks `happy_eyeballs_delay`."""
    attempts: set[asyncio.Task[Connection]] = set()
    errors: list[OSError] = []
    try:
        while addresses or attempts:
            if addresses:
                attempts.add(asyncio.create_task(connect(addresses.pop(0))))
            delay = NEXT_ADDRESS_SECONDS if addresses else None
            done, _ = await asyncio.wait(
                attempts, timeout=delay, return_when=asyncio.FIRST_COMPLETED
            )
            for attempt in done:
                attempts.remove(attempt)
                try:
                    return attempt.result()
                except ssl.SSLError:
                    raise  # another address's error must not hide an untrusted certificate
                except OSError as error:
                    errors.append(error)
        raise errors[0] if len(errors) == 1 else OSError(", ".join(map(str, errors)))
    finally:
        for attempt in attempts:
            attempt.cancel()
            attempt.add_done_callback(_discard)


class AsyncioRuntime:
    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, seconds: float
    ) -> Connection:
        async def attempt(address: Address) -> Connection:
            streams = await asyncio.open_connection(
                *address, ssl=tls, server_hostname=host if tls else None, limit=PIECE_BYTES
            )
            return _AsyncioConnection(*streams)

        async with asyncio.timeout(seconds):
            return await _connect_to_any(await _resolve(host, port), attempt)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def offload(self, function: Callable[[], T]) -> T:
        return await asyncio.to_thread(function)

    def repeat(self, seconds: float, action: Action) -> Callable[[], object]:
        async def loop() -> None:
            while True:
                await asyncio.sleep(seconds)
                await action()

        return asyncio.create_task(loop()).cancel
