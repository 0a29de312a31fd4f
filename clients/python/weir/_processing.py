"""A processor stores its results and its position in one transaction.

The position is the newest event of a numbered namespace, and each transaction expects that
namespace's version. So of several copies or attempts that start from one position, one succeeds.
Only one transaction is under way, and after any refusal the position is read again: the processor
never guesses which cursor belongs to a version.
"""

import contextlib
import inspect
import math
import time
import uuid
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, field

from ._aggregates import loaded_names
from ._cluster import Cluster
from ._credentials import TOKEN_FAILURE
from ._errors import (
    BadRequest,
    Conflict,
    Denied,
    Gone,
    Unavailable,
    VersionConflict,
    WeirError,
    gone_in_processor,
)
from ._events import Duration, Event, NewEvent, Removal, seconds_of
from ._patterns import matches
from ._reading import AsyncEvents, OnGone, OnRestore, read_newest
from ._reporting import Reporter
from ._transacting import Append, Check, Part, commit, drop_old, encode_part

Handler = Callable[[Event], Iterable[Part] | Awaitable[Iterable[Part]]]

BATCH_EVENTS_MAX = 1000
BATCH_BYTES = 512 * 1024  # too few for the most parts or events that a transaction may have
BATCH_SECONDS = 1.0
STANDBY_SECONDS = 3.0
RETRY_SECONDS = 1.0
REFRESH_SECONDS = 300.0  # an old cursor makes a restart slow, and notices of removals vague
POSITIONS_PER_TRIM = 100


class _Refused(Exception):
    """The batch was not stored, and the processor goes on from the stored position."""


@dataclass
class _Batch:
    """The results of the events between the stored position and `cursor`."""

    cursor: str
    events: int = 0
    last_id: str = ""
    parts: list[Part] = field(default_factory=list)
    lines: list[bytes] = field(default_factory=list)
    size: int = 0
    deadline: float = math.inf
    has_notice: bool = False


def _is_conditional(part: Part) -> bool:
    return isinstance(part, Append | Check) and part.expect not in (None, "any")


def _may_pass(error: Exception) -> bool:
    is_about_token = isinstance(error, WeirError) and error.type == TOKEN_FAILURE
    return is_about_token or isinstance(error, Unavailable)


def _is_empty(part: Part) -> bool:
    return isinstance(part, Append) and not part.events and part.expect is None


def _destinations(part: Append) -> set[str]:
    return {isinstance(new, NewEvent) and new.namespace or part.namespace for new in part.events}


class Processor:
    """The state of one call of `process`."""

    def __init__(
        self,
        cluster: Cluster,
        position: str,
        patterns: str | Sequence[str],
        handle: Handler,
        start: str,
        idle: Duration | None,
        on_gone: OnGone | None,
        on_restore: OnRestore = "fail",
    ) -> None:
        self._patterns = sorted({patterns} if isinstance(patterns, str) else set(patterns))
        if not self._patterns:
            raise ValueError("a processor needs at least one pattern")
        self._client = cluster
        without_timeout = Cluster(cluster.runtime, cluster.nodes, cluster.identity, math.inf)
        without_timeout.is_endless = True
        self._cluster = without_timeout if idle is None else cluster
        self._position = position
        self._handle = handle
        self._start = start
        self._idle = math.inf if idle is None else seconds_of(idle)
        self._on_gone = on_gone
        self._on_restore: OnRestore = on_restore
        self._run = uuid.uuid4().hex  # tells our own positions from those of another copy
        self._version = 0
        self._cursor = start  # of the position with that version
        self._batch = _Batch(start)
        self._events_max = BATCH_EVENTS_MAX
        self._stored_at = self._handled_at = time.monotonic()
        self._last_conflict: object = None
        self._has_stored = False
        self._has_loaded = False  # the last call of the handler has loaded an aggregate
        self._failure: Exception | None = None  # of the handler
        self._reporter = Reporter(cluster, position, self._patterns, self._stored_cursor)

    def _stored_cursor(self) -> str:
        """A start such as "end" would let the bookmark pass events that are not processed.

        A cursor does not, and it gives the bookmark the processor's rule for leading dots.
        """
        is_safe = self._version or self._cursor.startswith(("c", "@"))
        return self._cursor if is_safe else "beginning"

    async def run(self) -> None:
        try:
            await self._read_position()
        except Denied as error:
            error.add_note(f"the processor has tried to read its position in {self._position}")
            raise
        # A run with an end may come from a timer, and its pauses must not raise an alert.
        async with self._reporter.running() if self._idle == math.inf else contextlib.nullcontext():
            await self._take_turns()

    async def _take_turns(self) -> None:
        while True:
            try:
                return await self._process()
            except _Refused:
                has_rival = await self._read_position()
            except Gone as gone:  # another copy may have processed the events before their removal
                if not (has_rival := await self._read_position()):
                    if self._on_gone or gone is self._failure:
                        raise
                    raise gone_in_processor(gone) from None
            while has_rival:
                await self._cluster.runtime.sleep(STANDBY_SECONDS)
                has_rival = await self._read_position()

    async def _read_position(self) -> bool:
        """Adopts the stored position. Returns True if another copy has moved it."""
        missing = None
        while True:
            version, event = await read_newest(self._cluster, self._position)
            if version == self._version:
                return False
            if version == 0:  # the cluster was restored from an older backup
                self._version, self._cursor = 0, self._start
                return False
            if event and event.number == version:
                return self._adopt(version, event)
            if version == missing:  # otherwise another copy may have trimmed it during the read
                raise Gone(
                    f"the position in {self._position} was removed, so it is unknown which events "
                    "are processed: choose a start, and a new namespace for the position"
                )
            missing = version

    def _adopt(self, version: int, event: Event) -> bool:
        try:
            stored = event.json()
            cursor, patterns, run = stored["cursor"], set(stored["patterns"]), stored["run"]
        except (ValueError, KeyError, TypeError):
            raise Conflict(
                f"{self._position} has other events: give the position a namespace of its own"
            ) from None
        if patterns != set(self._patterns):
            raise Conflict(
                f"{self._position} is the position of a processor of {sorted(patterns)}: choose a "
                f"new namespace. To go on from the same place, pass start={cursor!r}"
            )
        self._version, self._cursor = version, cursor
        return bool(run != self._run)

    async def _process(self) -> None:
        self._batch = _Batch(self._cursor)
        self._stored_at = self._handled_at = time.monotonic()
        try:
            while True:
                await self._catch_up()
                is_stale = time.monotonic() >= self._stored_at + REFRESH_SECONDS
                if self._batch.events or self._batch.has_notice or is_stale or not self._version:
                    await self._commit()
                if time.monotonic() >= (end := self._handled_at + self._idle):
                    return await self._finish()
                await self._wait(min(end, self._stored_at + REFRESH_SECONDS))
        except Exception:
            if self._batch.events:  # the events before the failure have their effect
                await self._commit()
            raise

    async def _finish(self) -> None:
        """Stores a fresh position, so that the next run is not told of harmless removals."""
        if self._idle > 0 or not self._has_stored:
            with contextlib.suppress(_Refused, Unavailable):
                await self._commit(is_optional=True)

    def _read(self, limit: int | None = None, deadline: float = math.inf) -> AsyncEvents:
        query = {"namespace": self._patterns, "from": self._batch.cursor, "follow": bool(limit)}
        on_gone = self._note if self._on_gone else None
        return AsyncEvents(self._cluster, query, limit, on_gone, deadline, self._on_restore)

    def _note(self, removal: Removal) -> None:
        assert self._on_gone
        self._on_gone(removal)
        self._batch.has_notice = True

    def _pass(self, cursor: str | None) -> None:
        """Takes the cursor at the end of a read.

        A start at an id stays until an event or a notice comes: if the id is ahead of the node, the
        node's cursor lies before it.
        """
        if cursor and (self._batch.has_notice or not self._batch.cursor[:1].isdigit()):
            self._batch.cursor = cursor

    async def _catch_up(self) -> None:
        """Handles the events that the node has."""
        async with self._read() as events:
            async for event in events:
                await self._add(event)
        self._batch.has_notice |= events.was_ahead
        self._pass(events.cursor)

    async def _wait(self, deadline: float) -> None:
        """Handles the next event, if it comes in time."""
        found = []
        async with self._read(1, deadline) as events:
            with contextlib.suppress(Unavailable):  # the deadline has passed
                async for event in events:
                    found.append(event)
        for event in found:
            await self._add(event)
        self._pass(events.cursor)

    async def _call(self, event: Event) -> list[Part]:
        names: set[str] = set()
        token = loaded_names.set(names)
        try:
            results = self._handle(event)
            if inspect.isawaitable(results):
                results = await results
            if not isinstance(results, Iterable):
                raise TypeError("the handler must return a list of parts, which may be empty")
            return [part for part in results if not _is_empty(part)]
        finally:
            loaded_names.reset(token)
            self._has_loaded = bool(names)

    def _is_behind(self) -> bool:
        """Whether the handler loads states, which would lack the results in the batch."""
        return self._has_loaded and bool(self._batch.parts)

    async def _results_of(self, event: Event) -> list[Part]:
        """Calls the handler until it has seen the results of all earlier events."""
        while True:
            if self._is_behind():
                await self._commit()
            try:
                parts = await self._call(event)
            except Exception as error:
                if self._is_behind():
                    continue
                if _may_pass(error) and self._has_loaded and self._idle == math.inf:
                    await self._cluster.runtime.sleep(RETRY_SECONDS)
                    continue
                error.add_note(f"the processor stops before the event {event.id}")
                self._failure = error
                self._reporter.blame(error, event.id)
                raise
            if not self._is_behind():
                return parts

    async def _add(self, event: Event) -> None:
        parts = await self._results_of(event)
        lines = [encode_part(part) for part in parts]
        for part in parts:
            self._check_result(part)
        batch, now = self._batch, time.monotonic()
        assert event.cursor
        batch.cursor, batch.last_id = event.cursor, event.id
        batch.events += 1
        batch.parts += parts
        batch.lines += lines
        batch.size += sum(map(len, lines))
        batch.deadline = min(batch.deadline, now + BATCH_SECONDS)
        is_full = batch.events >= self._events_max or batch.size >= BATCH_BYTES
        # A handler with conditions has read a state, and its next call must see these results.
        if is_full or now >= batch.deadline or any(map(_is_conditional, parts)):
            await self._commit()

    def _check_result(self, part: Part) -> None:
        names = _destinations(part) if isinstance(part, Append) else set()
        if self._position in (part.namespace, *names):
            raise ValueError(f"{self._position} is for the position: store the results elsewhere")
        if isinstance(part, Append) and part.delay is None and part.at is None:
            for name in names:  # a processor may read its own timeouts
                self._refuse_loop(name)

    def _refuse_loop(self, namespace: str) -> None:
        for pattern in self._patterns:
            if matches(pattern, namespace):
                raise ValueError(
                    f"the processor reads {pattern}, so with events in {namespace} it would feed "
                    "itself for ever: narrow its patterns, or store these events elsewhere"
                )

    async def _commit(self, is_optional: bool = False) -> None:
        batch, self._batch = self._batch, _Batch(self._batch.cursor)
        self._refuse_loop(self._position)  # only now a node has found the patterns valid
        content = {"cursor": batch.cursor, "patterns": self._patterns, "run": self._run}
        position = encode_part(Append(self._position, [content], expect=self._version))
        try:
            await commit(self._cluster, [position, *batch.lines], is_optional=is_optional)
        except (BadRequest, Conflict, Denied) as error:
            if self._prepare_retry(batch, error):
                raise _Refused from error
            if error.part != 0 and batch.events:
                error.add_note(
                    f"the processor stops before the event {batch.last_id}; part 1 is its position"
                )
            raise
        self._version, self._cursor = self._version + 1, batch.cursor
        self._events_max = min(2 * self._events_max, BATCH_EVENTS_MAX)
        self._stored_at, self._has_stored = time.monotonic(), True
        if batch.events:
            self._handled_at = self._stored_at
        if self._version % POSITIONS_PER_TRIM == 0:
            await drop_old(self._client, self._position, 1, self._position)

    def _prepare_retry(self, batch: _Batch, error: WeirError) -> bool:
        """Returns False if another attempt would be refused too."""
        if error.part == 0:
            return isinstance(error, VersionConflict)
        if batch.events > 1:  # smaller batches fit, or get as far as the event that is at fault
            self._events_max = batch.events // 2
            return True
        if not isinstance(error, VersionConflict) or not error.part:
            return False
        part = batch.parts[error.part - 1]
        assert isinstance(part, Append | Check)
        conflict = batch.last_id, part.namespace, part.expect
        is_new, self._last_conflict = conflict != self._last_conflict, conflict
        return is_new
