"""The token of a client: a fixed text, or the latest result of the application's function."""

import asyncio
import inspect
import re
import threading
import time
from collections.abc import Awaitable, Callable

from ._errors import WeirError
from ._runtime import BlockingRuntime, Runtime

TokenFunction = Callable[[], str | Awaitable[str]]

POLL_SECONDS = 0.01


def _header_of(token: str) -> str:
    if re.search(r"[\x00-\x1f\x7f]", token.strip()):
        raise ValueError("the token must not contain control characters, such as a newline")
    return f"Authorization: Bearer {token.strip()}\r\n"


class Credentials:
    """All calls of a client share it, so an expired token is replaced only once."""

    def __init__(self, runtime: Runtime, token: str | TokenFunction | None, timeout: float) -> None:
        if not (callable(token) or isinstance(token, str | None)):
            raise TypeError("token is a str, or a function that returns a str")
        self.header = _header_of(token) if token and isinstance(token, str) else ""
        self._function = token if callable(token) else None
        self._runtime = runtime
        self._timeout = timeout
        self._serial = 0  # counts the function's results
        self._refused_serial = 0
        self._renewing = threading.Lock()  # polled, so that it suits threads and any event loop

    async def prepare(self) -> int:
        """Renews `header` if necessary, and returns its serial number. Raises WeirError."""
        deadline = time.monotonic() + self._timeout
        while self._function and self._refused_serial == self._serial:
            if self._renewing.acquire(blocking=False):
                try:
                    if self._refused_serial == self._serial:
                        self.header = await self._fetch_header(self._function)
                        self._serial += 1
                    return self._serial
                finally:
                    self._renewing.release()
            if time.monotonic() >= deadline:
                raise WeirError(f"the token function has not returned in {self._timeout:g} s")
            await self._runtime.sleep(POLL_SECONDS)
        return self._serial

    def discard(self, serial: int) -> None:
        """Notes that a node has refused this token."""
        if serial == self._serial:
            self._refused_serial = serial

    def may_have_expired(self, error: Exception) -> bool:
        """Whether the error may come from an expired token that can be replaced.

        A token that expires during a request gets the same answer as a missing right. Only the
        next request tells them apart, by the status 401.
        """
        if not self._function or not isinstance(error, WeirError):
            return False
        return error.status == 401 or error.type == "denied"

    async def _fetch_header(self, function: TokenFunction) -> str:
        try:
            token = function()
            if inspect.isawaitable(token):
                if isinstance(self._runtime, BlockingRuntime):
                    raise TypeError("an async token function needs AsyncWeir")
                async with asyncio.timeout(self._timeout):
                    token = await token
            if not isinstance(token, str) or not token.strip():
                raise TypeError("the token function must return a str that is not empty")
            return _header_of(token)
        except Exception as error:  # its message may contain secrets
            raise WeirError(f"the token function has failed with {type(error).__name__}") from error
