"""Aggregates: a state that is folded from the numbered events of a namespace.

A snapshot is a numbered event whose data is the state. Its attributes name the revision of the
user's code, and the number and id of the last folded event. A load reads on from that very number,
so one read both proves that the snapshot belongs to this history and delivers the later events.

That read misses plain events with lower ids, which may have arrived late. So a snapshot also has a
cursor that covers no plain event, and a load lets the node look for them outside that cursor.
"""

import contextlib
import inspect
import json
import re
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any, Generic, TypeVar

from ._cluster import Cluster
from ._comparing import check_same
from ._errors import (
    BadRequest,
    Denied,
    Gone,
    Unavailable,
    UnknownOutcome,
    VersionConflict,
    WeirError,
    gone_in_aggregate,
    plain_in_history,
)
from ._events import Event, pattern_of, to_json
from ._producing import store
from ._reading import EMPTY_CURSOR, HistoryEvents, Newest, read_newest
from ._transacting import drop_old

State = TypeVar("State")

NUMBER_MAX = 2**53 - 1
REFUSALS_REMEMBERED = 10_000
SNAPSHOTS_KEPT = 2  # so that two revisions that load in turn both find theirs

# A processor sets this around its handler, to learn which namespaces the handler has loaded.
loaded_names: ContextVar[set[str] | None] = ContextVar("loaded_names", default=None)


@dataclass(frozen=True, slots=True)
class Snapshots:
    """The snapshots of the namespace /a/7 go to FOLDER/NAME/a/7, after `every` new events.

    Change `revision` whenever the same events give another state. The state must consist of JSON's
    own types, unless `encode` and `decode` convert it to and from them. A snapshot is stored only
    if it decodes to the same state.
    """

    folder: str
    _: KW_ONLY
    revision: int | str
    every: int = 100
    encode: Callable[[Any], object] | None = None
    decode: Callable[[Any], object] | None = None

    def __post_init__(self) -> None:
        if not self.folder.strip("/") or self.every < 1:
            raise ValueError("snapshots need a folder, such as '/snapshots', and every >= 1")
        if (self.encode is None) != (self.decode is None):
            raise ValueError("pass both encode and decode, or neither")


@dataclass(frozen=True)
class Aggregate(Generic[State]):
    """`initial` makes the state of an empty namespace. `apply` returns the state after an event.

    Snapshots need a `name`, which keeps them from other kinds of aggregate on the same namespaces.
    """

    initial: Callable[[], State]
    apply: Callable[[State, Event], State]
    snapshots: Snapshots | None = None
    name: str | None = None

    def __post_init__(self) -> None:
        if not callable(self.initial):
            raise TypeError("initial is a function that makes a new state, such as lambda: 0")
        if inspect.iscoroutinefunction(self.apply):
            raise TypeError("apply must return the state at once, so it cannot be async")
        if self.snapshots and self.name is None:
            raise ValueError(
                "an aggregate with snapshots needs a name, such as name='balance', so that it "
                "loads only its own. name='' keeps the snapshots that were stored without a name"
            )
        if self.name is not None and not re.fullmatch(r"[A-Za-z0-9_-]*", self.name):
            raise ValueError("the name of an aggregate consists of letters, digits, _ and -")


@dataclass(frozen=True)
class Loaded(Generic[State]):
    """The state of an aggregate after the event with the number `version`."""

    state: State
    version: int


@dataclass(frozen=True)
class _Folded(Generic[State]):
    """The state after the event with this number and id. Before the first, they are 0 and None."""

    state: State
    number: int = 0
    id: str | None = None
    checked: str | None = None  # a cursor that covers no plain event of the namespace


def _encode_checked(state: object, snapshots: Snapshots) -> bytes:
    """Returns the data of a snapshot. Raises ValueError if it would load as another state."""
    encode, decode = snapshots.encode, snapshots.decode
    value = encode(state) if encode else state
    try:
        text = to_json(value)
        copy = json.loads(text)
        check_same(state, decode(copy) if decode else copy)
    except Exception as error:
        remedy = "correct encode and decode" if encode else "pass encode and decode"
        cause = error if isinstance(error, ValueError | TypeError) else repr(error)
        raise ValueError(f"it would not give the same state ({cause}): {remedy}") from error
    return text.encode()


class Loader(Generic[State]):
    """Loads one aggregate. A further `read` folds only the new events."""

    def __init__(
        self, cluster: Cluster, namespace: str, aggregate: Aggregate[State], skip_plain: bool
    ) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._aggregate = aggregate
        self._skip_plain = skip_plain
        self._folded: _Folded[State] | None = None

    async def read(self, _reported: int = 0) -> tuple[State, int]:
        """Returns the current state and version."""
        if (names := loaded_names.get()) is not None:
            names.add(self._namespace)
        folded = None
        if self._folded:
            with contextlib.suppress(Gone):  # a newer snapshot may cover the gap
                folded = await self._fold(self._folded)
        self._folded = folded or await self._load()
        return self._folded.state, self._folded.number

    async def _load(self) -> _Folded[State]:
        snapshots = self._aggregate.snapshots
        if not snapshots:
            return await self._fold_all()
        shelf = _Shelf(self._cluster, self._namespace, snapshots, self._aggregate.name)
        newest = await shelf.newest()
        while True:
            try:
                return await self._load_from(shelf, newest)
            except Gone:  # another client may have taken a snapshot meanwhile, and then trimmed
                tried, newest = newest, await shelf.newest()
                if newest.version == tried.version:
                    raise

    async def _load_from(self, shelf: "_Shelf", newest: Newest) -> _Folded[State]:
        snapshot = newest.event
        for left in reversed(range(SNAPSHOTS_KEPT)):
            if (start := shelf.open(snapshot)) and (folded := await self._fold(start)):
                if not self._skip_plain:
                    folded = replace(folded, checked=await self._check_plain(start.checked))
                # Without a cursor in the snapshot, each load would check the whole history.
                saved = 0 if folded.checked and not start.checked else start.number
                await shelf.save(folded, folded.number - saved, newest)
                return folded
            snapshot = await shelf.before(snapshot) if left else None
        folded = await self._fold_all()
        await shelf.save(folded, folded.number, newest)
        return folded

    async def _check_plain(self, checked: str | None) -> str | None:
        """Raises Conflict if a plain event is outside the cursor. Returns a newer cursor."""
        query = {
            "namespace": pattern_of(self._namespace),
            "from": checked or EMPTY_CURSOR,
            "from-number": NUMBER_MAX,  # so that no event is sent
        }
        try:
            async with HistoryEvents(self._cluster, query, on_gone=lambda _: None) as events:
                await anext(events, None)
        except BadRequest:  # the cursor is of another cluster, or ahead of a restored backup
            if not checked:
                raise
            return await self._check_plain(None)
        if events.has_skipped_plain:
            raise plain_in_history(self._namespace)
        return events.cursor

    async def _fold_all(self) -> _Folded[State]:
        folded = await self._fold(_Folded(self._aggregate.initial()))
        assert folded
        return folded

    async def _fold(self, start: _Folded[State]) -> _Folded[State] | None:
        """Applies the events after `start`. Returns None if its last event does not exist."""
        query = {
            "namespace": pattern_of(self._namespace),
            "from-number": max(start.number, 1),
            "linearizable": True,
        }
        apply, state, last = self._aggregate.apply, start.state, None
        try:
            async with HistoryEvents(self._cluster, query) as events:
                if start.id and (not (last := await anext(events, None)) or last.id != start.id):
                    return None
                async for last in events:
                    state = apply(state, last)
        except Gone as gone:
            if start.id and not last and (gone.first_number or 0) <= start.number:
                return None
            raise gone_in_aggregate(self._namespace, gone) from None
        if events.has_skipped_plain and not self._skip_plain:
            raise plain_in_history(self._namespace)
        checked = start.checked if start.id or events.has_skipped_plain else events.cursor
        return _Folded(state, last.number or 0, last.id, checked) if last else start


class _Shelf:
    """The namespace that holds the snapshots of one aggregate."""

    def __init__(
        self, cluster: Cluster, namespace: str, snapshots: Snapshots, kind: str | None
    ) -> None:
        self._cluster = cluster
        self._snapshots = snapshots
        self._folder = snapshots.folder.rstrip("/") + (f"/{kind}" if kind else "")
        self._name = f"{self._folder}/{namespace.removeprefix('/')}"

    async def newest(self) -> Newest:
        try:
            return await read_newest(self._cluster, self._name)
        except (BadRequest, Denied) as error:
            error.add_note(f"the load has tried to read the snapshots in {self._name}")
            raise

    async def before(self, snapshot: Event | None) -> Event | None:
        if not snapshot or (number := snapshot.number or 0) < 2:
            return None
        return (await read_newest(self._cluster, self._name, number - 1)).event

    def open(self, snapshot: Event | None) -> _Folded[Any] | None:
        """Returns the content, if the event is a snapshot of this revision."""
        if not snapshot or snapshot.attributes.get("revision") != str(self._snapshots.revision):
            return None
        number, id = (snapshot.attributes.get(key) for key in ("last-number", "last-id"))
        if not (isinstance(number, str) and number.isdecimal() and id and isinstance(id, str)):
            return None
        decode, cursor = self._snapshots.decode, snapshot.attributes.get("checked")
        checked = cursor if isinstance(cursor, str) else None
        try:
            value = snapshot.json()
            return _Folded(decode(value) if decode else value, int(number), id, checked)
        except Exception as error:  # the events can replace it
            subject = f"a snapshot in {self._folder} cannot be decoded"
            self._cluster.warn_once(subject, f"{self._name}: {error!r}")
            return None

    async def save(self, folded: _Folded[Any], new_events: int, newest: Newest) -> None:
        """Stores a snapshot if it is due. The load has succeeded, so a failure is a warning."""
        snapshots, version = self._snapshots, newest.version
        if new_events < snapshots.every or self._was_just_refused(folded.number):
            return
        attributes = {
            "revision": str(snapshots.revision),
            "last-number": folded.number,
            "last-id": folded.id,
            "checked": folded.checked,
        }
        try:
            if newest.event and "last-id" not in newest.event.attributes:  # they would be trimmed
                raise ValueError(f"{self._name} has other events: choose another folder")
            body = _encode_checked(folded.state, snapshots)
            # The expectation keeps a slow client from replacing a newer snapshot.
            await store(
                self._cluster,
                self._name,
                body,
                attributes=attributes,
                expect=version,
                is_optional=True,
            )
        except VersionConflict:
            return
        except (WeirError, TypeError, ValueError, RecursionError) as error:
            self._cluster.warn_once(f"no snapshot was stored in {self._folder}", str(error))
            if not isinstance(error, Unavailable | UnknownOutcome):
                self._note_refusal(folded.number)
            return
        if version >= SNAPSHOTS_KEPT:
            await drop_old(self._cluster, self._name, SNAPSHOTS_KEPT, snapshots.folder)

    def _was_just_refused(self, number: int) -> bool:
        """Encoding is costly, so the next attempt after a refusal waits for `every` new events."""
        snapshots, refused = self._cluster.refused_snapshots.get(self._name, (None, 0))
        return snapshots == self._snapshots and number - refused < self._snapshots.every

    def _note_refusal(self, number: int) -> None:
        refused = self._cluster.refused_snapshots
        if len(refused) >= REFUSALS_REMEMBERED:
            refused.clear()
        refused[self._name] = self._snapshots, number
