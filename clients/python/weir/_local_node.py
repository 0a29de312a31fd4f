"""Runs weir-server as a child process."""

import asyncio
import contextlib
import importlib.util
import json
import os
import re
import secrets
import subprocess
import tempfile
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from typing import Any, ParamSpec, TypeVar

from ._blocking import Weir
from ._client import AsyncWeir
from ._errors import WeirError

_READY = "ready: native "
_LINES_KEPT = 10

P = ParamSpec("P")
T = TypeVar("T")


class LocalNode(Weir):
    """The client that `local_node` gives. Further clients need its `url` and `token`."""

    def __init__(self, url: str, token: str | None, pid: int) -> None:
        super().__init__(url, token=token)
        self.url = url
        self.token = token
        self.pid = pid


class AsyncLocalNode(AsyncWeir):
    """The client that `async with local_node()` gives."""

    def __init__(self, url: str, token: str | None, pid: int) -> None:
        super().__init__(url, token=token)
        self.url = url
        self.token = token
        self.pid = pid


class NodeContext:
    """Runs a node during a `with` or `async with` block, or during a decorated function."""

    def __init__(self, spawn: Callable[[], subprocess.Popen[str]], token: str | None) -> None:
        self._spawn = spawn
        self._token = token

    def __enter__(self) -> LocalNode:
        self._blocking = self._run()
        return self._blocking.__enter__()

    def __exit__(self, *failure: Any) -> None:
        self._blocking.__exit__(*failure)

    async def __aenter__(self) -> AsyncLocalNode:
        self._async = self._run_async()
        return await self._async.__aenter__()

    async def __aexit__(self, *failure: Any) -> None:
        await self._async.__aexit__(*failure)

    def __call__(self, function: Callable[P, T]) -> Callable[P, T]:
        return self._run()(function)

    @contextlib.contextmanager
    def _run(self) -> Iterator[LocalNode]:
        server = self._spawn()
        try:
            with LocalNode(_read_url(server), self._token, server.pid) as client:
                yield client
        finally:
            server.terminate()
            status = server.wait()
        _check_end(status)

    @contextlib.asynccontextmanager
    async def _run_async(self) -> AsyncIterator[AsyncLocalNode]:
        server = self._spawn()
        try:
            url = await asyncio.to_thread(_read_url, server)
            async with AsyncLocalNode(url, self._token, server.pid) as client:
                yield client
        finally:
            server.terminate()
            status = await asyncio.to_thread(server.wait)
        _check_end(status)


def local_node(
    directory: str | os.PathLike[str] | None = None,
    *,
    settings: Mapping[str, object] | None = None,
    admin_token: str | None = None,
    program: str | os.PathLike[str] | None = None,
) -> NodeContext:
    """Runs a node on a free loopback port, until the `with` block or this process ends.

    `with` gives a blocking client, and `async with` gives a client for asyncio.
    Without a `directory`, the data is temporary, and a random token keeps other users out.
    `admin_token` turns access on, which a directory remembers. `settings` has the keys of
    weir.yaml. The default `program` is that of the package weir-bin, or else weir-server in PATH.
    Raises WeirError if the node does not start, or at the end if it has failed.
    """
    config: dict[str, object] = {"port": 0, **(settings or {})}
    if "data_dir" in config:
        raise ValueError("pass the directory as the first argument, not as the setting data_dir")
    if directory is None and admin_token is None:
        admin_token = "weir_" + secrets.token_urlsafe(32)
    place = "--temporary" if directory is None else f"--data-dir={os.fspath(directory)}"
    command = [_find_server() if program is None else os.fspath(program), place]
    return NodeContext(lambda: _spawn(command, config, admin_token), admin_token)


def _check_end(status: int) -> None:
    if status != 0:
        raise WeirError(f"weir-server ended with status {status}; set log.dest to keep its log")


def _find_server() -> str:
    package = importlib.util.find_spec("weir_bin")
    if package is None or package.origin is None:
        return "weir-server"
    return os.path.join(os.path.dirname(package.origin), "bin", "weir-server")


def _spawn(
    command: list[str], settings: Mapping[str, object], admin_token: str | None
) -> subprocess.Popen[str]:
    environment = {name: text for name, text in os.environ.items() if not name.startswith("WEIR_")}
    if admin_token is not None:
        environment["WEIR_ADMIN_TOKEN"] = admin_token
    with tempfile.TemporaryFile() as config:
        config.write(json.dumps(settings, ensure_ascii=False, default=os.fspath).encode())
        config.seek(0)
        try:
            return subprocess.Popen(
                [*command, "--config=/dev/stdin", f"--parent={os.getpid()}"],
                stdin=config,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                errors="replace",
                env=environment,
                start_new_session=True,  # the application may still need its node after Ctrl-C
            )
        except OSError as error:
            remedy = "install weir-server or the weir_bin wheel, or pass its path as `program`"
            raise WeirError(f"cannot run {command[0]}: {error.strerror}; {remedy}") from None


def _read_url(server: subprocess.Popen[str]) -> str:
    """Closes the pipe afterwards, so that the rest of the log is dropped and cannot block."""
    assert server.stderr
    lines: deque[str] = deque(maxlen=_LINES_KEPT)
    with server.stderr:
        for line in server.stderr:
            if line.startswith(_READY + "unix:"):
                raise WeirError("this package needs TCP: the setting listen must not be empty")
            if line.startswith(_READY):
                address = line.removeprefix(_READY).strip()
                return "http://" + re.sub(r"^(\*|0\.0\.0\.0|\[::\]):", "localhost:", address)
            lines.append(re.sub(r"/dev/stdin[:\d]*", "settings:", line))
    message = "".join(lines).strip()
    raise WeirError(f"weir-server did not start (status {server.wait()}): {message}")
