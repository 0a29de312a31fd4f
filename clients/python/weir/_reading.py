"""A read that continues from its cursor, or from its next number, when an answer is cut off."""

import math
import time
from collections.abc import Callable
from typing import Any, Literal, NamedTuple, Self

from ._cluster import Attempts, Cluster, TokenWait, parse_json
from ._errors import BadRequest, Gone, Unavailable, WeirError, error_of_mark
from ._events import Event, Removal, duration_text, pattern_of, removal_of
from ._http import Exchange, Request
from ._search import Search

OnGone = Callable[[Removal], object]
OnRestore = Literal["fail", "continue"]

EMPTY_CURSOR = "@"


class Newest(NamedTuple):
    """The version of a namespace, and its newest numbered event that has not been removed."""

    version: int
    event: Event | None


async def read_newest(cluster: Cluster, namespace: str, last: int | None = None) -> Newest:
    """With `last`, it reads the namespace as if it ended at that number."""
    query = {
        "namespace": pattern_of(namespace),
        "backwards": True,
        "from-number": last,
        "limit": 1,
        "on-gone": "continue",
        "linearizable": True,
    }
    request = Request("GET", "/events", query, headers={"Accept": "application/json"})
    answer = await cluster.call(request)
    event = Event(answer["events"][0]) if answer["events"] else None
    removed = (answer.get("gone") or {}).get("last_number", 0)
    return Newest(max(event.number or 0, removed) if event else removed, event)


class AsyncEvents:
    """An iterator over events.

    `cursor` is the position after the events that it has yielded, or None if no position is
    known yet. `caught_up` says that it has yielded all events that existed at its start.
    `was_ahead` says that `on_restore` has moved its start back to the end of a backup.
    """

    def __init__(
        self,
        cluster: Cluster,
        query: dict[str, object],
        limit: int | None = None,
        on_gone: OnGone | None = None,
        deadline: float = math.inf,
        on_restore: OnRestore = "fail",
    ) -> None:
        if on_restore not in ("fail", "continue"):
            raise ValueError(f"on_restore is 'fail' or 'continue', not {on_restore!r}")
        self._on_restore = on_restore
        self.was_ahead = False
        start = query.get("from")
        self.cursor = start if isinstance(start, str) and start.startswith("c") else None
        self.caught_up = False
        self._query = query | {"cursors": True, "on-gone": "continue" if on_gone else None}
        self._cluster = cluster
        self._left = limit
        self._on_gone = on_gone
        self._deadline = deadline
        follows = bool(query.get("follow"))
        timeout = deadline - time.monotonic() if follows else cluster.timeout
        token_wait = TokenWait.ENDLESS if follows and deadline == math.inf else TokenWait.NONE
        self._attempts = Attempts(cluster, max(timeout, 0.001), token_wait=token_wait)
        self._heartbeat = max(self._attempts.silence / 4, 0.1) if follows else 0
        if follows:  # heartbeats tell a quiet node from a dead one
            self._query["heartbeat"] = duration_text(self._heartbeat)
        self._exchange: Exchange | None = None
        self._partial: list[bytes] = []
        self._lines: list[dict[str, Any]] = []  # the next one is last
        self._ready: list[dict[str, Any]] = []  # events before `_lines`; the next one is last
        self._has_advanced = True
        self._is_done = False
        # A number tells a node exactly what was read, so it is the better place to resume from.
        self._counts = bool(query.get("from-number")) and not any(
            query.get(name) for name in ("latest", "attr", "attr-any", "parent")
        )
        has_start = any(query.get(name) for name in ("from", "since", "last"))
        self._next_number = query["from-number"] if self._counts and not has_start else None
        self._told = range(0)  # the numbers of the last notice
        self._keeps_cursor = False
        self._search = Search(cluster)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        if not self._ready and not await self._advance():
            raise StopAsyncIteration
        line = self._ready.pop()
        self.cursor = line.get("cursor", self.cursor)
        return Event(line)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Ends the read, and closes its connection."""
        self._is_done = True
        self._ready.clear()
        self._lines.clear()
        self._disconnect()

    def _disconnect(self) -> None:
        self._search.stop()
        if self._exchange:
            self._exchange.close()
        self._exchange = None
        self._partial = []

    async def _advance(self) -> bool:
        """Waits until events are ready. Returns False at the end of the read."""
        while not self._sort():
            if not await self._fill():
                return False
        return True

    def _sort(self) -> bool:
        """Makes the events up to the next mark ready, or returns False if `_fill` must get more.

        They are counted at once, because no request is made until all of them are yielded.
        """
        lines = self._lines
        while lines and "mark" in lines[-1]:
            if lines[-1]["mark"] == "error":
                return False
            self._note(lines.pop())
        if not lines:
            return False
        count = 0
        for line in reversed(lines):
            if "mark" in line:
                break
            count += 1
        if self._left is not None:
            self._left -= count
        self._has_advanced = True
        self._keeps_cursor = False
        if self._counts:
            self._next_number = lines[-count]["number"] + 1
        self._ready, self._lines = lines[-count:], lines[:-count]
        return True

    def _tell(self, removal: Removal) -> None:
        if removal.last_number is not None:
            first = removal.first_number or removal.last_number
            if first in self._told and removal.last_number in self._told:
                return  # a resumed read has met the same gap
            self._told = range(removal.first_number or 1, removal.last_number + 1)
        if self._on_gone:
            self._on_gone(removal)

    def _note_plain(self) -> None:
        names = self._query["namespace"]
        self._cluster.warn_once(
            f"plain events in {names[0] if isinstance(names, list) else names} were skipped",
            "they were stored without an expect, so they have no numbers",
        )

    def _note(self, mark: dict[str, Any]) -> None:
        if mark["mark"] == "gone":
            self._tell(removal_of(mark))
        if mark.get("mixed"):
            self._note_plain()
        cursor = mark.get("cursor", self.cursor)
        self._has_advanced |= cursor != self.cursor
        if not self._keeps_cursor:
            self.cursor = cursor
        self._is_done |= mark["mark"] == "end"
        if mark["mark"] == "caught-up" or (mark["mark"] == "end" and self._left != 0):
            self.caught_up = True
        if mark["mark"] == "heartbeat" and self._search.change_node(mark.get("reach")):
            self._lines.clear()
            self._disconnect()

    def _request(self) -> Request:
        query = self._query | {"limit": self._left}
        if self._next_number is not None:
            query |= {"from-number": self._next_number, "from": None, "since": None, "last": None}
            # The new answer's marks may lie before the events that were already yielded.
            self._keeps_cursor = self._next_number != self._query["from-number"]
        elif self.cursor and self.cursor != query.get("from"):
            query |= {"from": self.cursor, "since": None, "last": None}
        return Request("GET", "/events", query)

    async def _connect(self) -> None:
        try:
            self._exchange = await self._attempts.open(self._request())
        except BadRequest as error:
            if not error.restored_cursor or self.was_ahead:
                raise
            if self._on_restore == "fail":
                error.add_note("on_restore='continue' goes on from there")
                raise
            self._cluster.warn_once(
                f"the cursor {self.cursor} is ahead of the backup that was restored",
                "its reader may have seen events that are lost, and goes on",
            )
            self.cursor, self.was_ahead = error.restored_cursor, True

    async def _fill(self) -> bool:
        """Waits for more lines. Returns False at the end of the read."""
        if self._is_done or (self._left == 0 and not self._exchange):
            await self.aclose()
            return False
        if self._has_advanced and self._deadline == math.inf:
            self._attempts.reset()
        self._has_advanced = False
        left = self._deadline - time.monotonic()
        if left <= 0 and self._left != 0:
            self._search.stop()
            raise Unavailable("the time for the read has passed")
        if not self._exchange:
            await self._connect()
            return True
        exchange = self._exchange
        exchange.seconds = max(min(self._attempts.silence + self._heartbeat, left), 0.001)
        try:
            await self._receive(exchange)
        except (OSError, WeirError) as error:
            self._disconnect()
            if isinstance(error, Gone):
                raise
            if self._cluster.credentials.may_have_expired(error):
                return True
            if self._left != 0 and not self._is_done and time.monotonic() < self._deadline:
                await self._attempts.failed(exchange.node, error)
        return True

    async def _receive(self, exchange: Exchange) -> None:
        if self._lines:  # `_sort` has left an error mark
            mark = self._lines.pop()
            self._lines.clear()
            raise error_of_mark(mark)
        piece = await exchange.read()
        if not piece:
            raise ConnectionError("the answer ended without its last line")
        whole, newline, rest = piece.rpartition(b"\n")
        if newline:
            text = b"".join([*self._partial, whole])
            self._partial = []
            # One call for all lines is several times faster than a call for each.
            self._lines = parse_json(b"[%b]" % text.replace(b"\n", b","))[::-1]
        self._partial.append(rest)


class HistoryEvents(AsyncEvents):
    """A read by number whose caller decides what skipped plain events mean."""

    has_skipped_plain = False

    def _note_plain(self) -> None:
        self.has_skipped_plain = True

    def _request(self) -> Request:
        """Only the end of an answer tells of plain events, so a resumed read passes all again."""
        query = self._query
        if self._next_number not in (None, query["from-number"]):
            query = query | {"from-number": self._next_number, "from": EMPTY_CURSOR}
        return Request("GET", "/events", query)
