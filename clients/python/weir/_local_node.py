"""Runs weir-server as a child process."""

import contextlib
import json
import os
import re
import secrets
import subprocess
import tempfile
from collections import deque
from collections.abc import Iterator, Mapping

from ._blocking import Weir
from ._errors import WeirError

_READY = "ready: native "
_LINES_KEPT = 10


class LocalNode(Weir):
    """The client that `local_node` gives. Further clients need its `url` and `token`."""

    def __init__(self, url: str, token: str | None, pid: int) -> None:
        super().__init__(url, token=token)
        self.url = url
        self.token = token
        self.pid = pid


@contextlib.contextmanager
def local_node(
    directory: str | os.PathLike[str] | None = None,
    *,
    settings: Mapping[str, object] | None = None,
    admin_token: str | None = None,
    program: str | os.PathLike[str] = "weir-server",
) -> Iterator[LocalNode]:
    """Runs a node on a free loopback port, until the `with` block or this process ends.

    Without a `directory`, the data is temporary, and a random token keeps other users out.
    `admin_token` turns access on, which a directory remembers. `settings` has the keys of
    weir.yaml. Raises WeirError if the node does not start, or at the end if it has failed.
    """
    settings = {"port": 0, **(settings or {})}
    if "data_dir" in settings:
        raise ValueError("pass the directory as the first argument, not as the setting data_dir")
    if directory is None and admin_token is None:
        admin_token = "weir_" + secrets.token_urlsafe(32)
    place = "--temporary" if directory is None else f"--data-dir={os.fspath(directory)}"
    server = _spawn([os.fspath(program), place], settings, admin_token)
    try:
        with LocalNode(_read_url(server), admin_token, server.pid) as client:
            yield client
    finally:
        server.terminate()
        status = server.wait()
    if status != 0:
        raise WeirError(f"weir-server ended with status {status}; set log.dest to keep its log")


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
            remedy = "install weir-server, or pass its path as `program`"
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
