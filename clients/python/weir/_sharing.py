"""Lets plain produces of single events share requests.

A few produces go alone. Further ones wait in a queue, and a sender in the background takes all that
wait once it has one of the node's slots. So a cancellation or Ctrl-C concerns only its own caller.

If the first attempt at a shared request has certainly stored nothing, its callers go on alone, and
each gets its own outcome. So does a caller that no sender takes in time. A request that is in doubt
is repeated whole, and frees its slot, so that other produces go on.

As in the pool, each step is a single operation, so threads and signal handlers need no lock.
"""

import asyncio
import os
import re
import weakref
from collections.abc import Callable
from typing import Any

from ._cluster import Cluster
from ._errors import Unavailable, UnknownOutcome, WeirError
from ._events import Produced
from ._http import JSON_LINES, Request
from ._pool import Pool
from ._repeating import TaggedAttempts
from ._runtime import Waker

SLOTS = 4
EVENTS_MAX = 1000
BYTES_MAX = 1024 * 1024
EVENT_BYTES_MAX = 64 * 1024
NAMES_SHOWN = 10
COUNTER_DIGITS = 20  # an id is a counter and a node's number


class _Waiter:
    def __init__(self, namespace: str, line: bytes, waker: Waker) -> None:
        self.namespace = namespace
        self.line = line
        self.waker = waker
        self.is_settled = False
        self.outcome: Produced | UnknownOutcome | None = None  # None: nothing is stored


class Queue:
    """The plain produces of one process and event loop."""

    def __init__(self, cluster: Cluster, owner: object) -> None:
        self.cluster = cluster
        self.owner = owner
        # Weak, because Ctrl-C can strike before a call has removed itself.
        self.under_way: weakref.WeakSet[object] = weakref.WeakSet()
        self.slots = {node: Pool(cluster.runtime, SLOTS) for node in cluster.nodes}
        self.waiters: dict[_Waiter, bool] = {}  # whoever removes a waiter decides on its event
        self.gatherer: Callable[[], _Sender | None] = _nobody  # the sender that will take them

    def is_crowded(self) -> bool:
        return bool(self.waiters) or len(self.under_way) >= SLOTS

    async def share(self, namespace: str, line: bytes) -> Produced | None:
        """Returns None if the event is not stored, and needs a request of its own."""
        cluster = self.cluster
        await cluster.credentials.prepare()
        waiter = _Waiter(namespace, line, cluster.runtime.waker())
        try:
            self.waiters[waiter] = True
            self.dispatch()
            while not waiter.is_settled:
                await waiter.waker.wait(cluster.silence_limit)
                if self.waiters.pop(waiter, False):
                    return None
        except asyncio.CancelledError:
            for sender in list(self.under_way):
                if isinstance(sender, _Sender):
                    sender.forget(waiter)
            raise
        finally:
            self.waiters.pop(waiter, False)
        if isinstance(outcome := waiter.outcome, UnknownOutcome):  # each caller raises its own
            raise UnknownOutcome(outcome.detail, outcome.status, outcome.type) from outcome
        return outcome

    def dispatch(self) -> None:
        if self.waiters and not self.gatherer():
            sender = _Sender(self)
            try:
                self.gatherer = weakref.ref(sender)
                self.cluster.runtime.spawn(sender.send, sender.settle)
            except BaseException:
                self.gatherer = _nobody
                raise

    def take(self) -> list[_Waiter]:
        """Removes the oldest waiters, as many as fit into a request."""
        self.gatherer = _nobody  # first, so that no new waiter relies on this sender
        taken: list[_Waiter] = []
        size = 0
        for waiter in list(self.waiters)[:EVENTS_MAX]:
            size += len(waiter.line)
            if size > BYTES_MAX and taken:
                break
            if self.waiters.pop(waiter, False):
                taken.append(waiter)
        return taken


def _nobody() -> None:
    return None


class _Sender:
    """One shared request."""

    def __init__(self, queue: Queue) -> None:
        self._queue = queue
        self._request = Request("POST", "/events", headers=JSON_LINES)
        self._taken: list[_Waiter] | None = None
        self._present: set[_Waiter] = set()  # the taken ones that are not cancelled
        self._task: asyncio.Task[Any] | None = None

    async def send(self) -> None:
        queue, cluster = self._queue, self._queue.cluster
        slots = queue.slots[cluster.choose()]
        self._task = asyncio.current_task() if cluster.runtime.loop() else None
        try:
            with slots.queue() as slot:
                if not await slots.wait(slot, cluster.silence_limit):
                    raise Unavailable("all slots are busy")
                queue.under_way.add(self)
                attempts = TaggedAttempts(cluster, cluster.timeout, is_optional=True)
                attempts.before_sending = self._fill
                attempts.on_doubt = lambda: slots.leave(slot)
                _, answer = await attempts.store(self._request)
            self._share_out(answer)
        except WeirError as error:
            if self._taken is None:
                self._take()
            self._tell_all(error if isinstance(error, UnknownOutcome) else None)
        finally:
            self._task = None
            queue.under_way.discard(self)

    def forget(self, waiter: _Waiter) -> None:
        """Ends the request with its last caller, so that a dead connection frees its slot."""
        if waiter in self._present:
            self._present.remove(waiter)
            if self._task and not self._present:
                self._task.cancel()

    def _take(self) -> list[_Waiter]:
        self._taken = self._queue.take()
        self._present = set(self._taken)
        self._queue.dispatch()
        return self._taken

    def _fill(self) -> None:
        if self._taken is None:
            self._request.body = b"".join([waiter.line for waiter in self._take()])
            self._tell_all(_unknown("their shared request was interrupted"))
        if not self._taken:
            raise Unavailable("all callers have left")

    def _tell_all(self, outcome: UnknownOutcome | None) -> None:
        for waiter in self._taken or []:
            waiter.outcome = outcome

    def _share_out(self, answer: Any) -> None:
        """The events of a batch have consecutive counters."""
        taken = self._taken or []
        is_whole = isinstance(answer, dict) and answer.get("count", 1) == len(taken)
        if not is_whole or not re.fullmatch(r"\d{25}", str(answer.get("id"))):
            raise _unknown("the answer does not match the request")
        first, node = int(answer["id"][:COUNTER_DIGITS]), answer["id"][COUNTER_DIGITS:]
        repeated, nodes = answer.get("repeated", False), answer.get("nodes")
        for counter, waiter in enumerate(taken, first):
            id = f"{counter:0{COUNTER_DIGITS}}{node}"
            waiter.outcome = Produced(id, answer["cursor"], 1, None, repeated, nodes=nodes)
        if answer.get("mixed"):
            names = sorted({waiter.namespace for waiter in taken})
            if len(names) > NAMES_SHOWN:
                names[NAMES_SHOWN:] = ["another namespace"]
            self._queue.cluster.warn_of_plain(" or ".join(names))

    def settle(self) -> None:
        """Wakes the callers, however `send` has ended, and also if it has never begun."""
        taken = self._taken
        if taken is None:  # the event loop may be ending, so no further sender starts
            taken = self._queue.take()
        for waiter in taken:
            waiter.is_settled = True
            waiter.waker.wake()


def _unknown(cause: str) -> UnknownOutcome:
    return UnknownOutcome(f"the events may have been stored: {cause}; a key makes a retry safe")


class Sharing:
    """Keeps the events of a parent process, or of another event loop, out of a request."""

    def __init__(self, cluster: Cluster) -> None:
        self._queue = Queue(cluster, None)

    def queue(self) -> Queue:
        queue = self._queue
        owner = os.getpid(), queue.cluster.runtime.loop()
        if queue.owner != owner:
            queue = self._queue = Queue(queue.cluster, owner)
        return queue
