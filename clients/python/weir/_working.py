"""Jobs from a durable subscription, whose leases are extended in the background."""

import contextlib
import functools
import math
import random
import time
import uuid
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from typing import Any
from urllib.parse import quote

from ._cluster import Attempts, Cluster, TokenWait, log
from ._credentials import TOKEN_FAILURE
from ._errors import Denied, LeaseLost, Unavailable, WeirError
from ._events import (
    Attributes,
    Duration,
    Event,
    Produced,
    attribute_of,
    duration_text,
    encode_data,
    removal_of,
    seconds_of,
    to_json,
)
from ._http import Request
from ._producing import store
from ._reading import OnGone
from ._search import Search
from ._time_limit import TimeLimit, limit_seconds

WAIT_SECONDS = 20.0
STOPPABLE_WAIT_SECONDS = 1.0
CLOSE_SECONDS = 2.0
REASON_BYTES_MAX = 200
RETRY_SECONDS = 1
RETRY_SECONDS_MAX = 300
JITTER = 0.25
DELAY_SECONDS_MAX = 2e6  # with jitter, this stays below the 49 days that a node takes


def subscription_path(name: str) -> str:
    return "/subscriptions/" + quote(name, safe="")


def _shortened(reason: str | None) -> str | None:
    """A node refuses NUL, and text that is long or not UTF-8."""
    if not reason:
        return reason
    encoded = reason.replace("\0", "?").encode(errors="replace")
    return encoded[:REASON_BYTES_MAX].decode(errors="ignore")


class Backoff:
    """A worker's own delays between the attempts at a job. Without them, the node decides."""

    def __init__(self, first: Duration | None, most: Duration | None) -> None:
        self._is_given = first is not None or most is not None
        self._first = RETRY_SECONDS if first is None else seconds_of(first)
        self._most = RETRY_SECONDS_MAX if most is None else seconds_of(most)
        if not all(0 <= each <= DELAY_SECONDS_MAX for each in (self._first, self._most)):
            raise ValueError(
                f"retry_delay and retry_delay_max must be 0 to {DELAY_SECONDS_MAX:,.0f} seconds"
            )

    def seconds_after(self, attempt: int) -> float | None:
        if not self._is_given:
            return None
        doubled = math.ldexp(self._first, min(attempt - 1, 64))
        return max(self._first, min(doubled, self._most)) * random.uniform(1, 1 + JITTER)


class LeasedEvent(Event):
    __slots__ = ()

    @property
    def attempt(self) -> int:
        """The number of this attempt at the job, from 1."""
        return int(self._fields["attempt"])


class AsyncJob(LeasedEvent):
    """An event that this worker holds until it calls `ack`, `nack` or `park`."""

    __slots__ = ("_worker", "_is_settled", "_timeout")

    def __init__(self, fields: dict[str, Any], worker: "Worker") -> None:
        super().__init__(fields)
        self._worker = worker
        self._is_settled = False
        self._timeout: LeaseLost | None = None

    @property
    def timed_out(self) -> bool:
        """Whether `time_limit` has failed the job. All its methods then raise LeaseLost."""
        return self._timeout is not None

    async def _settle(self, verb: str, **options: object) -> None:
        if self._timeout:
            raise self._timeout
        self._is_settled = True
        await self._worker.settle(verb, [self._fields["lease"]], **options)

    async def ack(self) -> None:
        """Marks the job as done. Raises LeaseLost if it is, or will be, delivered again."""
        await self._settle("ack")

    async def nack(self, reason: str | None = None, delay: Duration | None = None) -> None:
        """Marks the job as failed. It comes again after `delay`, or is parked with `reason`.

        Without `delay`, the backoff of `work` or of the subscription applies.
        """
        if delay is None:
            delay = self._worker.backoff.seconds_after(self.attempt)
            reason = reason or "it was refused"  # a delay without a reason only postpones the job
        await self._settle("nack", reason=_shortened(reason), delay=duration_text(delay))

    async def park(self, reason: str | None = None) -> None:
        """Gives up a hopeless job: it is parked with `reason`, whatever attempts it has left."""
        await self._settle("park", reason=_shortened(reason))

    async def reply(
        self,
        data: object = None,
        *,
        error: str | None = None,
        attributes: Attributes | None = None,
        namespace: str | None = None,
        once: bool = True,
    ) -> Produced:
        """Stores the reply, by default in NAMESPACE/reply. It does not acknowledge the job.

        Only the first reply to a job is stored, even if the job is delivered again. That needs a
        majority of the nodes. With `once=False`, one node is enough, and each reply is stored.
        Its attribute `correlation` is that of the job, or else the id that the job's producer got.
        Raises BadRequest if the job's own subscription would get the reply.
        """
        if self._timeout:
            raise self._timeout
        if "correlation" not in self._fields:
            detail = "the node that gave this job is too old for replies: upgrade weir on all nodes"
            raise WeirError(detail, type="needs_upgrade")
        added: dict[str, object] = {"correlation": attribute_of(self._fields["correlation"])}
        added.update(attributes or {})
        if error is not None:
            added["error"] = error
        return await store(
            self._worker.cluster,
            namespace or self.namespace + "/reply",
            encode_data(data),
            attributes=added,
            parent=self.id,
            key=f"reply-{self._worker.name}-{self.id}" if once else None,
            subscription=self._worker.name,
            token_wait=self._worker.token_wait,
            outwaits_429=True,
        )


class Stopped(Exception):
    """The worker was told to stop while it waited for a job."""


class _PollAttempts(Attempts):
    """Attempts that also end in an outage, if the worker is told to stop."""

    is_stopped: Callable[[], bool] | None = None

    async def _pause(self, rounds: int, least: float = 0.0) -> None:
        if self.is_stopped and self.is_stopped():
            raise Stopped
        await super()._pause(rounds, least)


class Worker:
    """The state of one loop over `work`. With `is_stopped`, `next` may raise Stopped."""

    def __init__(
        self,
        cluster: Cluster,
        name: str,
        batch: int,
        idle: Duration | None,
        on_gone: OnGone | None,
        backoff: Backoff,
        time_limit: Duration | None = None,
        is_stopped: Callable[[], bool] | None = None,
    ) -> None:
        self.cluster = cluster
        self.name = name
        self.backoff = backoff
        self._batch = batch
        self._idle = None if idle is None else seconds_of(idle)
        self.token_wait = TokenWait.ENDLESS if idle is None else TokenWait.TIMEOUT
        self._on_gone = on_gone
        self._fetched: deque[dict[str, Any]] = deque()
        self._current: str | None = None
        self._attempt = 0  # of the current job
        self._held: set[str] = set()
        self._ack_wait = 0.0
        self._reach: int | None = None  # of the last answer, if the node is cut off
        self._search = Search(cluster, subscription_path(name))
        self._stop_extending: Callable[[], object] = lambda: None
        self._limit_seconds = limit_seconds(time_limit)
        self._cancel_limit: Callable[[], object] = lambda: None
        self._is_stopped = is_stopped

    async def next(self) -> AsyncJob | None:
        """Returns the next job, or None if none has come for the idle time."""
        self._cancel_limit()
        if self._current in self._held:
            log.warning("a job of %s comes again: the loop did not call ack or nack", self.name)
            with contextlib.suppress(WeirError):  # then the lease ends by itself
                reason = "the job was not acknowledged"
                await self.settle("nack", [self._current], reason=reason, delay=self._delay())
        while self._fetched and self._fetched[0]["lease"] not in self._held:
            self._fetched.popleft()  # its lease is lost, so another worker may have the job
        deadline = time.monotonic() + (math.inf if self._idle is None else self._idle)
        wait = STOPPABLE_WAIT_SECONDS if self._is_stopped else WAIT_SECONDS
        while True:
            if self._is_stopped and self._is_stopped():
                raise Stopped
            if self._fetched:
                break
            await self._fetch(min(wait, max(0, deadline - time.monotonic())))
            if not self._fetched and time.monotonic() >= deadline:
                await self._report_end()
                return None
        fields = self._fetched.popleft()
        self._current, self._attempt = fields["lease"], fields["attempt"]
        job = AsyncJob(fields, self)
        if (seconds := self._limit_seconds) is not None:
            expire = functools.partial(self._expire, job, seconds)
            self._cancel_limit = TimeLimit(self.cluster.runtime, seconds, expire).cancel
        return job

    async def _report_end(self) -> None:
        """Tells the cluster that the run has ended as planned, or it would call it silent."""
        path = f"/followers/{quote(self.name, safe='')}/report"
        request = Request("POST", path, {"ended": "true"}, is_for_worker=True)
        with contextlib.suppress(WeirError):  # the work is done, whatever becomes of the report
            await Attempts(self.cluster, CLOSE_SECONDS, is_optional=True).call(request)

    def _expire(self, job: AsyncJob, seconds: float) -> Awaitable[None]:
        error, requests = self.give_up(job, seconds)
        log.warning("%s: %s: %s", self.name, job.id, error)
        return requests

    def give_up(self, job: AsyncJob, seconds: float) -> tuple[LeaseLost, Awaitable[None]]:
        """Stops extending all leases, because the job has exceeded its time limit.

        Returns that error, and the requests that fail the job and give the rest of its batch back.
        """
        lease = job._fields["lease"]
        reason = f"the job has exceeded its time limit of {seconds:g} s"
        error = LeaseLost(reason, type="time_limit")
        error.leases = [lease]
        if not job._is_settled:
            job._timeout = error
        others, delay = list(self._held - {lease}), self._delay()
        self._held.clear()

        async def tell() -> None:
            if job.timed_out:
                await self._tell("nack", leases=[lease], reason=reason, delay=delay)
            if others:
                await self._tell("return", leases=others)

        return error, tell()

    async def close(self, is_interrupted: bool) -> None:
        """Gives the unsettled jobs back. The current one has failed, unless `is_interrupted`."""
        self._cancel_limit()
        self._stop_extending()
        self._search.stop()
        leases = set(self._held)
        if self._current in leases and not is_interrupted:
            leases.remove(self._current)
            reason = "the worker has left its loop"
            await self._tell("nack", leases=[self._current], reason=reason, delay=self._delay())
        if leases:
            await self._tell("return", leases=list(leases))

    async def _tell(self, verb: str, **options: object) -> None:
        # If this fails, the leases end by themselves.
        try:
            await self._send(verb, CLOSE_SECONDS, outwaits_429=False, **options)
        except LeaseLost:
            pass
        except WeirError as error:
            log.warning("the jobs of %s come again when their leases end: %s", self.name, error)

    def _delay(self) -> str | None:
        return duration_text(self.backoff.seconds_after(self._attempt))

    async def settle(self, verb: str, leases: Sequence[str | None], **options: object) -> None:
        try:
            seconds = self.cluster.timeout
            await self._send(verb, seconds, outwaits_429=True, leases=leases, **options)
        except LeaseLost:
            if verb == "ack":  # a failed job may come again, and then fails again
                raise
        except Unavailable as error:
            if error.type != TOKEN_FAILURE:
                raise
            lost = LeaseLost(f"the job comes again when its lease ends: {error}", type=error.type)
            lost.leases = list(filter(None, leases))
            log.warning("%s: %s", self.name, lost)
            if verb == "ack":
                raise lost from error
        finally:
            self._held.difference_update(leases)

    async def _send(
        self, verb: str, seconds: float, *, outwaits_429: bool = False, **options: object
    ) -> None:
        attempts = Attempts(
            self.cluster, seconds, token_wait=TokenWait.TIMEOUT, outwaits_429=outwaits_429
        )
        await attempts.call(self._request(verb, **options))

    def _request(self, verb: str, **options: object) -> Request:
        body = to_json({name: value for name, value in options.items() if value is not None})
        path = f"{subscription_path(self.name)}/{verb}"
        return Request("POST", path, body=body.encode(), is_for_worker=True)

    async def _poll(self, wait: float) -> Any:
        # A repeat with the same `request` returns the same jobs, if the answer was lost.
        request = self._request(
            "next", limit=self._batch, wait=duration_text(wait), request=uuid.uuid4().hex
        )
        timeout = math.inf if self._idle is None else self.cluster.timeout
        attempts = _PollAttempts(self.cluster, timeout, wait, token_wait=self.token_wait)
        attempts.is_stopped = self._is_stopped
        try:
            return await attempts.call(request)
        except Denied as error:
            may_be_cut = wait > 0 and error.status == 403
            if not (may_be_cut and self.cluster.credentials.may_have_expired(error)):
                raise
        return await self._poll(0)  # the wait may have outlasted the new token too

    async def _fetch(self, wait: float) -> None:
        # Only now, because the better node may lack the last jobs.
        self._search.change_node(self._reach)
        answer = await self._poll(self._search.limit_wait(wait))
        self._reach = answer.get("reach")
        self._fetched.extend(answer["events"])
        self._held.update(fields["lease"] for fields in answer["events"])
        if self._fetched and answer["ack_wait_ms"] / 1000 != self._ack_wait:
            self._ack_wait = answer["ack_wait_ms"] / 1000
            self._stop_extending()
            self._stop_extending = self.cluster.runtime.repeat(self._ack_wait / 4, self._extend)
        if notice := answer.get("gone"):
            removal = removal_of(notice)
            if self._on_gone:
                self._on_gone(removal)
            else:
                verb = "may have" if removal.maybe else "has"
                log.warning("%s %s missed removed events of %s", self.name, verb, removal.names)

    async def _extend(self) -> None:
        if not (leases := list(self._held)):
            return
        try:
            await self._send("extend", self._ack_wait / 2, leases=leases)
        except LeaseLost as lost:  # the node has extended the other leases
            self._held.difference_update(lost.leases)
        except WeirError as error:
            log.warning("could not extend the leases of %s: %s", self.name, error)
