"""Sockets, pauses and background work: all that differs between asyncio and blocking use.

The rest of the package is written once, as coroutines. The coroutines of `BlockingRuntime` block
instead of suspending, so `run` can complete them without an event loop.
"""

import asyncio
import contextlib
import contextvars
import ipaddress
import itertools
import select
import socket
import ssl
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from math import inf
from typing import Any, Protocol, TypeVar

T = TypeVar("T")
Action = Callable[[], Coroutine[Any, Any, None]]
Address = tuple[str, int]

PIECE_BYTES = 64 * 1024  # for much larger pieces, malloc maps new memory each time
SEND_BYTES = 64 * 1024  # each of these pieces counts as progress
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


class Waker(Protocol):
    """A signal that is given once, from any thread."""

    @property
    def loop(self) -> asyncio.AbstractEventLoop | None:
        """The loop of its waiter."""

    async def wait(self, seconds: float) -> None:
        ...

    def wake(self) -> None:
        ...


class Task(Protocol):
    def done(self) -> bool:
        ...

    def cancel(self) -> object:
        ...


class Runtime(Protocol):
    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, seconds: float, most: float = inf
    ) -> Connection:
        """Each step may take `seconds`, but the handshake of TCP at most `most`."""

    def loop(self) -> asyncio.AbstractEventLoop | None:
        ...

    def waker(self) -> Waker:
        ...

    def spawn(self, action: Action, ended: Callable[[], object]) -> None:
        """Runs the action once in the background, and calls `ended` however it ends."""

    def start(self, action: Action) -> Task:
        """Runs an action in the background. It may only wait for connections that it has made."""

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


def _tune(tcp: socket.socket) -> None:
    tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # Otherwise the system takes megabytes at once, and a slow upload looks like a silent node.
    with contextlib.suppress(AttributeError, OSError):
        tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, SEND_BYTES)


class _BlockingWaker:
    loop = None

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    async def wait(self, seconds: float) -> None:
        self._lock.acquire(timeout=seconds)

    def wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # another thread was faster
            self._lock.release()


class _BlockingConnection:
    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected

    def _set_timeout(self, seconds: float) -> None:
        if seconds != self._socket.gettimeout():  # a change takes a system call
            self._socket.settimeout(seconds if seconds <= SOCKET_SECONDS_MAX else None)

    async def send(self, data: bytes, seconds: float) -> None:
        self._set_timeout(seconds)
        for offset in range(0, len(data), SEND_BYTES):
            self._socket.sendall(data[offset : offset + SEND_BYTES])

    async def receive(self, seconds: float) -> bytes:
        self._set_timeout(seconds)
        return self._socket.recv(PIECE_BYTES)

    def is_reusable(self) -> bool:
        return not _is_readable(self._socket.fileno())

    def close(self) -> None:
        self._socket.close()

    __del__ = close


class _BlockingTask(threading.Thread):
    """`cancel` shuts the thread's sockets down, which ends its waits."""

    def __init__(self, action: Action) -> None:
        super().__init__(name="weir", daemon=True)
        self._action = action
        self._sockets: list[socket.socket] = []  # duplicates, because TLS takes a socket over
        self._is_cancelled = False
        self._sockets_lock = threading.RLock()  # a signal handler may cancel too

    def run(self) -> None:
        try:
            run(self._action())
        finally:
            self.cancel()

    def done(self) -> bool:
        return not self.is_alive()

    def cancel(self) -> None:
        if self.done() or sys.is_finalizing():  # a fork or the exit may have left the lock taken
            return
        with self._sockets_lock:
            self._is_cancelled = True
            while self._sockets:
                with self._sockets.pop() as tcp, contextlib.suppress(OSError):
                    tcp.shutdown(socket.SHUT_RDWR)

    def create_connection(self, address: Address, seconds: float) -> socket.socket:
        """Like the function of `socket`, which hides its socket during the handshake."""
        failure = OSError("the name has no address")
        for family, kind, _, _, target in socket.getaddrinfo(*address, type=socket.SOCK_STREAM):
            try:
                with socket.socket(family, kind) as tcp:
                    with self._sockets_lock:
                        if self._is_cancelled:
                            raise ConnectionAbortedError
                        self._sockets.append(tcp.dup())
                    tcp.settimeout(seconds)
                    tcp.connect(target)
                    return tcp.dup()
            except OSError as error:
                failure = error
        raise failure


class BlockingRuntime:
    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, seconds: float, most: float = inf
    ) -> Connection:
        thread = threading.current_thread()
        if isinstance(thread, _BlockingTask):
            connected = thread.create_connection((host, port), min(seconds, most))
        else:
            connected = socket.create_connection((host, port), min(seconds, most))
        _tune(connected)
        if tls:
            connected.settimeout(seconds)
            connected = tls.wrap_socket(connected, server_hostname=host)
        return _BlockingConnection(connected)

    def loop(self) -> None:
        return None

    def waker(self) -> Waker:
        return _BlockingWaker()

    def spawn(self, action: Action, ended: Callable[[], object]) -> None:
        def once() -> None:
            try:
                run(action())
            finally:
                ended()

        if sys.is_finalizing():  # Python 3.11 would wait for ever for the thread to start
            return once()
        context = contextvars.copy_context()
        try:
            threading.Thread(target=context.run, args=(once,), name="weir", daemon=True).start()
        except RuntimeError:  # the system has no further thread
            once()

    def start(self, action: Action) -> Task:
        task = _BlockingTask(action)
        if not sys.is_finalizing():
            with contextlib.suppress(RuntimeError):  # without a further thread, it counts as done
                task.start()
        return task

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


class _AsyncioWaker:
    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self._event = asyncio.Event()

    async def wait(self, seconds: float) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._event.wait()

    def wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # this thread has no loop
            if asyncio.get_running_loop() is self.loop:
                return self._event.set()  # this saves system calls
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self.loop.call_soon_threadsafe(self._event.set)


class _AsyncioConnection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer
        self._loop = asyncio.get_running_loop()
        writer.transport.set_write_buffer_limits(SEND_BYTES)

    async def send(self, data: bytes, seconds: float) -> None:
        for offset in range(0, len(data), SEND_BYTES):
            if self._writer.is_closing():  # uvloop's write would raise RuntimeError
                raise ConnectionResetError("the connection is closed")
            self._writer.write(data[offset : offset + SEND_BYTES])
            if self._writer.transport.get_write_buffer_size() or len(data) > SEND_BYTES:
                async with asyncio.timeout(seconds):
                    await self._writer.drain()

    async def receive(self, seconds: float) -> bytes:
        # Cheaper than asyncio.timeout. The error stays, but the connection is not used again.
        timer = self._loop.call_later(seconds, self._reader.set_exception, TimeoutError())
        try:
            return await self._reader.read(PIECE_BYTES)
        finally:
            timer.cancel()

    def is_reusable(self) -> bool:
        if self._loop is not asyncio.get_running_loop() or self._writer.is_closing():
            return False
        descriptor = self._writer.get_extra_info("socket").fileno()
        return not self._reader.exception() and not _is_readable(descriptor)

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
        is_one_cause = len(errors) == 1 or all(isinstance(each, TimeoutError) for each in errors)
        raise errors[0] if is_one_cause else OSError(", ".join(map(str, errors)))
    finally:
        for attempt in attempts:
            attempt.cancel()
            attempt.add_done_callback(_discard)


async def _connect_tcp(address: Address, seconds: float) -> socket.socket:
    tcp = socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET)
    try:
        tcp.setblocking(False)
        _tune(tcp)
        async with asyncio.timeout(seconds):
            await asyncio.get_running_loop().sock_connect(tcp, address)
    except BaseException:
        tcp.close()
        raise
    return tcp


class AsyncioRuntime:
    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()  # a loop refers to its tasks only weakly

    async def connect(
        self, host: str, port: int, tls: ssl.SSLContext | None, seconds: float, most: float = inf
    ) -> Connection:
        async def attempt(address: Address) -> Connection:
            tcp = await _connect_tcp(address, min(seconds, most))
            async with asyncio.timeout(seconds):
                streams = await asyncio.open_connection(
                    sock=tcp, ssl=tls, server_hostname=host if tls else None, limit=PIECE_BYTES
                )
            return _AsyncioConnection(*streams)

        async with asyncio.timeout(seconds):
            addresses = await _resolve(host, port)
        return await _connect_to_any(addresses, attempt)

    def loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()

    def waker(self) -> Waker:
        return _AsyncioWaker()

    def spawn(self, action: Action, ended: Callable[[], object]) -> None:
        self.start(action).add_done_callback(lambda _: ended())

    def start(self, action: Action) -> asyncio.Task[None]:
        task = asyncio.create_task(action())
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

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
