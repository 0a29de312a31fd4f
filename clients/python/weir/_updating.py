"""The loop that reads a namespace, decides, and appends if no other client was faster."""

import random
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import TypeVar

from ._cluster import Cluster
from ._errors import Gone, Unavailable, VersionConflict, gone_in_update, plain_in_history
from ._events import Event, Produced, Removal, encode_batch, pattern_of
from ._producing import find_key, store
from ._reading import HistoryEvents, OnGone

State = TypeVar("State")

PAUSE_SECONDS_MIN = 0.002
PAUSE_SECONDS_MAX = 0.1


async def append_decided(
    cluster: Cluster,
    namespace: str,
    read: Callable[[int], Awaitable[tuple[State, int]]],
    decide: Callable[[State], Iterable[object]],
    key: str | None,
) -> Produced | None:
    """`read` gets the version of the last conflict, and returns the current state and version.

    If an earlier call has stored events with the key, they may be the reason why `decide` now
    returns no events or raises. So the key is looked up before either outcome is reported.
    """
    reported = 0
    deadline = None
    pause = PAUSE_SECONDS_MIN
    while True:
        try:
            state, version = await read(reported)
            decided = decide(state)
            if not isinstance(decided, Iterable):
                raise TypeError("decide must return a list of new events, which may be empty")
            body = encode_batch(decided)
        except Unavailable:
            raise
        except Exception:
            if first := await find_key(cluster, namespace, key):
                return first
            raise
        if not body:
            return await find_key(cluster, namespace, key)
        deadline = deadline or time.monotonic() + cluster.timeout  # the first read may be long
        try:
            return await store(cluster, namespace, body, is_batch=True, expect=version, key=key)
        except VersionConflict as conflict:
            if conflict.version < version or time.monotonic() >= deadline:
                raise
            reported = conflict.version
        await cluster.runtime.sleep(random.uniform(0, pause))
        pause = min(2 * pause, PAUSE_SECONDS_MAX)


class History:
    """The numbered events of a namespace from `from_number` on, for `update`."""

    def __init__(
        self,
        cluster: Cluster,
        namespace: str,
        from_number: int,
        on_gone: OnGone | None,
        skip_plain: bool,
    ) -> None:
        self._cluster = cluster
        self._namespace = namespace
        self._on_gone = on_gone
        self._skip_plain = skip_plain
        self._events: list[Event] = []
        self._version = from_number - 1

    async def read(self, reported: int) -> tuple[Sequence[Event], int]:
        """Adds the new events, and returns all events and the version."""
        query = {
            "namespace": pattern_of(self._namespace),
            "from-number": self._version + 1,
            "linearizable": True,
        }
        on_gone = self._note if self._on_gone else None
        events = HistoryEvents(self._cluster, query, on_gone=on_gone)
        try:
            async for event in events:
                self._events.append(event)
                self._version = max(self._version, event.number or 0)
        except Gone as gone:
            if on_gone:  # it has raised the error itself
                raise
            has_history = bool(self._events) or (gone.first_number or 0) > self._version + 1
            raise gone_in_update(self._namespace, gone, has_history) from None
        if events.has_skipped_plain and not self._skip_plain:
            raise plain_in_history(self._namespace)
        self._version = max(self._version, reported)  # a notice may lack the missing numbers
        return tuple(self._events), self._version

    def _note(self, removal: Removal) -> None:
        assert self._on_gone
        self._version = max(self._version, removal.last_number or 0)
        self._on_gone(removal)
