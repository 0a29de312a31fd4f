"""The token of a client: a fixed text, or the latest result of the application's function."""

import asyncio
import functools
import inspect
import math
import re
import time
from collections.abc import Awaitable, Callable

from ._errors import WeirError
from ._pool import Pool, Ticket
from ._runtime import BlockingRuntime, Runtime

TokenFunction = Callable[[], str | Awaitable[str]]

POLL_SECONDS = 0.01
PATIENCE_TIMEOUTS_MAX = 8
TOKEN_FAILURE = "token_function"  # the type of the errors about the function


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
        self.timeout = timeout
        self._patience = timeout  # for an async function in the background
        self.serial = 0  # counts the function's results
        self._refused_serial = 0
        self._turns = Pool(runtime, 1)  # unlike a lock, it outlasts a fork and a closed event loop
        self._running: tuple[Ticket, float] | None = None  # a thread's turn, and when it is over
        self._abandoned = 0  # threads since the last token

    async def prepare(self) -> None:
        """Renews `header` if necessary, in the caller's task or in a thread. Raises WeirError."""
        if self._is_stale() and isinstance(self._runtime, BlockingRuntime):
            return await self.prepare_in_background(math.inf)
        deadline = time.monotonic() + self.timeout
        while self._is_stale():
            if turn := self._take_turn():
                try:
                    return await self._renew(self.timeout)
                finally:
                    self._turns.leave(turn)
            await self._pause(deadline)

    async def prepare_in_background(self, deadline: float) -> None:
        """Like `prepare`, but a function that hangs cannot hold the caller.

        A late token is used. A thread cannot be cancelled, so it loses its turn instead.
        """
        deadline = min(deadline, time.monotonic() + self.timeout)
        outcomes: list[WeirError | None] = []
        has_started = False

        async def renew() -> None:
            try:
                await self._renew(self._patience)
                outcomes.append(None)
            except WeirError as error:
                outcomes.append(error)

        while self._is_stale() and not outcomes:
            if not has_started and (turn := self._take_turn()):
                has_started = True
                if isinstance(self._runtime, BlockingRuntime):
                    # The doubling keeps the number of stuck threads small.
                    seconds = self.timeout * 2 ** (self._abandoned + 1)
                    self._running = turn, time.monotonic() + seconds
                self._runtime.spawn(renew, functools.partial(self._turns.leave, turn))
            await self._pause(deadline)
        if outcomes and outcomes[0]:
            raise outcomes[0]

    def _take_turn(self) -> Ticket | None:
        if (running := self._running) and time.monotonic() >= running[1]:
            self._abandoned += self._turns.has_place(running[0])
            self._turns.leave(running[0])
        turn = self._turns.enter()
        if self._turns.has_place(turn):
            return turn
        self._turns.leave(turn)
        return None

    def _is_stale(self) -> bool:
        return self._function is not None and self._refused_serial == self.serial

    async def _pause(self, deadline: float) -> None:
        if time.monotonic() >= deadline:
            raise WeirError("the token function has not returned in time", type=TOKEN_FAILURE)
        await self._runtime.sleep(POLL_SECONDS)

    async def _renew(self, seconds: float) -> None:
        assert self._function
        if not self._is_stale():
            return
        header = await self._fetch_header(self._function, seconds)
        if self._is_stale():  # otherwise this call was abandoned, and a later call was faster
            self.header = header
            self.serial += 1
            self._patience, self._abandoned = self.timeout, 0

    def discard(self, serial: int) -> None:
        """Notes that a node has refused this token."""
        if serial == self.serial:
            self._refused_serial = serial

    def may_have_expired(self, error: Exception) -> bool:
        """Whether the error may come from an expired token that can be replaced.

        A token that expires during a request gets the same answer as a missing right. Only the
        next request tells them apart, by the status 401.
        """
        if not self._function or not isinstance(error, WeirError):
            return False
        return error.status == 401 or error.type == "denied"

    async def _fetch_header(self, function: TokenFunction, seconds: float) -> str:
        began = time.monotonic()
        try:
            token = function()
            if inspect.isawaitable(token):
                if isinstance(self._runtime, BlockingRuntime):
                    raise TypeError("an async token function needs AsyncWeir")
                async with asyncio.timeout(seconds):
                    token = await token
            if not isinstance(token, str) or not token.strip():
                raise TypeError("the token function must return a str that is not empty")
            return _header_of(token)
        except Exception as error:  # its message may contain secrets
            if time.monotonic() - began > 0.99 * seconds:
                self._patience = min(2 * seconds, PATIENCE_TIMEOUTS_MAX * self.timeout)
            detail = f"the token function has failed with {type(error).__name__}"
            raise WeirError(detail, type=TOKEN_FAILURE) from error
