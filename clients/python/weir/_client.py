"""The client for asyncio. The blocking client runs the same coroutines."""

import asyncio
import io
import os
import ssl
import time
from collections.abc import AsyncGenerator, Callable, Iterable, Sequence
from datetime import datetime, timedelta
from typing import Any, BinaryIO, Literal, Protocol, Self, TypeVar
from urllib.parse import quote

from ._aggregates import Aggregate, Loaded, Loader
from ._blobs import Download, Upload
from ._cluster import Attempts, Cluster
from ._credentials import Credentials, TokenFunction
from ._errors import ErrorReply, Gone, NoReply, Unavailable
from ._events import (
    Attributes,
    Duration,
    Event,
    Expect,
    NewEvent,
    Produced,
    Timer,
    any_attribute_parameters,
    condition_parameters,
    duration_text,
    encode_batch,
    encode_data,
    pattern_list,
    pattern_of,
    seconds_of,
    start_of,
    time_text,
    to_json,
)
from ._handling import Handling
from ._http import CONNECTIONS_DEFAULT, Node, Request
from ._identity import Identity
from ._interrupts import is_handling_interrupt
from ._managing import Managing
from ._processing import Handler, Processor
from ._producing import store, store_plain
from ._reading import AsyncEvents, OnGone, OnRestore
from ._runtime import AsyncioRuntime, Runtime
from ._sharing import Sharing
from ._subscribing import subscribe
from ._timers import TimerPages, timer_path
from ._transacting import Committed, Part, transact
from ._updating import History, append_decided
from ._working import AsyncJob, Backoff, Worker, subscription_path

LAST_ATTEMPTS_MAX = 8
PARKED_IDS_PER_REQUEST = 200
PARKED_WAIT_SECONDS = 600

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)


class Source(Protocol[T_co]):
    async def next(self) -> T_co | None:
        ...

    async def close(self) -> None:
        ...


async def _generate(source: Source[T]) -> AsyncGenerator[T, None]:
    try:
        while (item := await source.next()) is not None:
            yield item
    finally:
        await source.close()


async def _generate_jobs(worker: Worker) -> AsyncGenerator[AsyncJob, None]:
    task = None  # of the loop; another task closes an abandoned generator
    try:
        while (job := await worker.next()) is not None:
            task = asyncio.current_task()
            yield job
    except GeneratorExit:
        pass  # it would hide the exception that the caller is handling
    finally:
        # Task.cancelling() would not do: a TaskGroup raises it when one of its tasks fails.
        await worker.close(is_handling_interrupt() or (task is not None and task.cancelled()))


class AsyncWeir(Managing):
    """A client for the nodes at `urls`, which belong to one cluster. Tasks may share it.

    A call tries the nodes for about `timeout` seconds. `tls` is for https URLs, and defaults to
    the system's certificates. The client uses only nodes of one cluster: that with the uuid
    `cluster`, or else the first that answers. `token` may be a function, also async, which is
    called at the first request, and again when a node refuses its token. At most `max_connections`
    calls are under way at a node, besides tails and workers; further calls wait.
    """

    _runtime: Runtime = AsyncioRuntime()

    def __init__(
        self,
        *urls: str,
        token: str | TokenFunction | None = None,
        timeout: Duration = 30,
        tls: ssl.SSLContext | None = None,
        cluster: str | None = None,
        max_connections: int = CONNECTIONS_DEFAULT,
    ) -> None:
        if not urls:
            raise ValueError("pass the URL of at least one node, such as 'http://localhost:3000'")
        if not all(isinstance(url, str) for url in urls):
            raise TypeError("pass each URL as a str of its own; for a list, write Weir(*urls)")
        if not isinstance(tls, ssl.SSLContext | None):
            raise TypeError("tls is an SSLContext, such as ssl.create_default_context(cafile=FILE)")
        if not seconds_of(timeout) > 0:
            raise ValueError("the timeout must be above 0")
        if not isinstance(max_connections, int) or max_connections < 1:
            raise ValueError("max_connections must be a whole number, at least 1")
        credentials = Credentials(self._runtime, token, seconds_of(timeout))
        nodes = [Node(self._runtime, url, credentials, tls, max_connections) for url in urls]
        self._cluster = Cluster(self._runtime, nodes, Identity(cluster), seconds_of(timeout))
        self._sharing = Sharing(self._cluster)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Closes the idle connections. The others are closed when their calls end."""
        for node in self._cluster.nodes:
            node.close()

    async def produce(
        self,
        namespace: str,
        data: object = None,
        *,
        type: str | None = None,
        attributes: Attributes | None = None,
        parent: str | None = None,
        expect: Expect | None = None,
        key: str | None = None,
        local: bool = False,
        ttl: Duration | None = None,
        replicas: int | None = None,
        delay: Duration | None = None,
        at: datetime | None = None,
    ) -> Produced:
        """Stores an event. Bytes and text are stored as they are, and other values as JSON.

        If its answer is lost, it is sent again, and is stored once. UnknownOutcome means that no
        node could tell in time. With `delay` or `at`, it sets a timer, and the event appears then.
        These, `key` and `expect` need a majority of the nodes. With `local`, a key needs only one
        node, which never stores a key that it already has. `type` is stored as an attribute.
        `data` may be a NewEvent, whose own options count first, as in a batch.
        """
        if type is not None:
            attributes = {**(attributes or {}), "type": type}
        if isinstance(new := data, NewEvent):
            typed = {} if new.type is None else {"type": new.type}
            attributes = {**(attributes or {}), **(new.attributes or {}), **typed}
            namespace = namespace if new.namespace is None else new.namespace
            data, parent, ttl = new.data, new.parent or parent, ttl if new.ttl is None else new.ttl
        if (parent, expect, key, ttl, replicas, delay, at) == (None,) * 7 and not local:
            queue = self._sharing.queue()
            return await store_plain(queue, namespace, encode_data(data), attributes)
        return await store(
            self._cluster,
            namespace,
            encode_data(data),
            attributes=attributes,
            parent=parent,
            expect=expect,
            key=key,
            local=local,
            ttl=ttl,
            replicas=replicas,
            delay=delay,
            at=at,
        )

    async def produce_batch(
        self,
        namespace: str,
        events: Iterable[object],
        *,
        attributes: Attributes | None = None,
        parent: str | None = None,
        expect: Expect | None = None,
        key: str | None = None,
        local: bool = False,
        ttl: Duration | None = None,
        replicas: int | None = None,
        delay: Duration | None = None,
        at: datetime | None = None,
    ) -> Produced:
        """Stores all events or none. Each is data, as for `produce`, or a NewEvent."""
        return await store(
            self._cluster,
            namespace,
            encode_batch(events, attributes),
            is_batch=True,
            attributes=attributes,
            parent=parent,
            expect=expect,
            key=key,
            local=local,
            ttl=ttl,
            replicas=replicas,
            delay=delay,
            at=at,
        )

    async def transact(self, *parts: Part, key: str | None = None) -> Committed:
        """Stores all parts or none. An error that concerns one of them has its index in `part`.

        It is sent again until a node answers, and is stored once. `key` extends that to later
        calls, and counts in the namespace of the first event.
        """
        return await transact(self._cluster, parts, key)

    def timers(
        self, pattern: str | None = None, *, wait_for: str | None = None, linearizable: bool = False
    ) -> AsyncGenerator[Timer, None]:
        """Iterates by due time over the waiting timers whose namespace matches, or over all.

        With `linearizable`, it finds a timer that was just set at another node, and needs a
        majority of the nodes.
        """
        return _generate(TimerPages(self._cluster, pattern, wait_for, linearizable))

    async def timer(
        self, id: str, *, wait_for: str | None = None, linearizable: bool = False
    ) -> Timer:
        """Returns the waiting timer with this id, or raises NotFound."""
        query = {"wait-for": wait_for, "linearizable": linearizable}
        request = Request("GET", timer_path(id), query)
        return Timer(await self._cluster.call(request))

    async def cancel_timer(self, id: str) -> bool:
        """Returns True if the timer never fires, and False if it has fired or is unknown.

        After an error the timer may be cancelled. It is safe to call again.
        """
        answer = await self._cluster.call(Request("DELETE", timer_path(id)))
        return bool(answer["cancelled"])

    def consume(
        self,
        *patterns: str | Iterable[str],
        follow: bool = False,
        start: str | None = None,
        from_id: str | None = None,
        since: datetime | str | None = None,
        last: int | None = None,
        from_number: int | None = None,
        latest: bool = False,
        limit: int | None = None,
        before: str | None = None,
        until: datetime | str | None = None,
        attributes: Attributes | None = None,
        any_attributes: Attributes | None = None,
        parent: str | None = None,
        order: Literal["stable"] | None = None,
        wait_for: str | None = None,
        linearizable: bool = False,
        on_gone: OnGone | None = None,
        on_restore: OnRestore = "fail",
    ) -> AsyncEvents:
        """Iterates over the events that match a pattern, or over all events.

        In a pattern, `*`, `?`, `[` and `\\` are special: to read a name, pass `pattern_of(name)`.
        `start` is a cursor, "beginning" or "end". `from_id` begins a range of ids. `until` ends
        the read before a time, or with an id.
        With `follow`, it waits for new events, and never gives up on the nodes. With `latest`, it
        yields the last event of each namespace. Removed events raise Gone, unless `on_gone` takes
        the notice. A cursor that is ahead of a restored backup raises BadRequest, unless
        `on_restore` is "continue".
        An event must have all `attributes`, and for each key of `any_attributes` one of its values.
        """
        self._cluster.warn_of_contradictions(attributes)
        if last and not follow:  # a resumed read must not go on to newer events
            limit = last if limit is None else min(limit, last)
        query = {
            "namespace": pattern_list(patterns),
            "follow": follow,
            "from": start_of(start, from_id),
            "since": time_text(since),
            "last": last,
            "from-number": from_number,
            "latest": latest,
            "before": before,
            "until": time_text(until),
            "attr": condition_parameters(attributes),
            "attr-any": any_attribute_parameters(any_attributes),
            "parent": parent,
            "order": order,
            "wait-for": wait_for,
            "linearizable": linearizable,
        }
        return AsyncEvents(self._cluster, query, limit, on_gone, on_restore=on_restore)

    async def get(self, id: str, *, wait_for: str | None = None) -> Event:
        """Returns the event with this id, or raises NotFound."""
        request = Request("GET", "/event/" + quote(id, safe=""), {"wait-for": wait_for})
        return Event(await self._cluster.call(request))

    async def last(self, namespace: str, *, wait_for: str | None = None) -> Event | None:
        """Returns the last event of the namespace, or None if it has no events."""
        attempts = 0
        while True:
            read = self.consume(pattern_of(namespace), last=1, wait_for=wait_for)
            try:
                events = [event async for event in read]
            except Gone:  # the event was removed during the read, so another one is the last now
                if (attempts := attempts + 1) == LAST_ATTEMPTS_MAX:
                    raise
            else:
                return events[0] if events else None

    async def update(
        self,
        namespace: str,
        decide: Callable[[Sequence[Event]], Iterable[object]],
        *,
        from_number: int = 1,
        key: str | None = None,
        on_gone: OnGone | None = None,
        skip_plain: bool = False,
    ) -> Produced | None:
        """Appends the events that `decide` returns for the namespace's numbered events.

        If another client appends first, `decide` is called again, with those events too.
        Returns None if `decide` returns no events. If one of the numbers was removed, it raises
        Gone, unless `on_gone` takes the notice: then `decide` gets the remaining events.
        Plain events in the namespace raise Conflict, unless you pass `skip_plain`.
        If events were stored with `key` before, it returns their result, whatever `decide` says.
        """
        history = History(self._cluster, namespace, from_number, on_gone, skip_plain)
        return await append_decided(self._cluster, namespace, history.read, decide, key)

    async def load(
        self, namespace: str, aggregate: Aggregate[T], *, skip_plain: bool = False
    ) -> Loaded[T]:
        """Returns the current state of the namespace's numbered events, and their version.

        It raises Gone if events are missing that no snapshot covers, and Conflict at plain events
        unless you pass `skip_plain`. It stores a snapshot if one is due.
        """
        return Loaded(*await Loader(self._cluster, namespace, aggregate, skip_plain).read())

    async def execute(
        self,
        namespace: str,
        aggregate: Aggregate[T],
        decide: Callable[[T], Iterable[object]],
        *,
        key: str | None = None,
        skip_plain: bool = False,
    ) -> Produced | None:
        """Loads the aggregate, and appends the events that `decide` returns for its state.

        `decide` must not change the state. Conflicts, options and the result are as for `update`.
        """
        loader = Loader(self._cluster, namespace, aggregate, skip_plain)
        return await append_decided(self._cluster, namespace, loader.read, decide, key)

    async def process(
        self,
        position: str,
        patterns: str | Sequence[str],
        handle: Handler,
        *,
        start: str | None = None,
        from_id: str | None = None,
        idle: Duration | None = None,
        on_gone: OnGone | None = None,
        on_restore: OnRestore = "fail",
    ) -> None:
        """Stores the parts that `handle` returns for each matching event, exactly once.

        `position` is a namespace in which only this processor and its copies record their
        progress. `start` or `from_id` counts for the first run. `handle` may be called again for an
        event, so it must have no side effects. It runs for ever, or until no event has come for
        `idle`.
        """
        start = start_of(start, from_id) or "beginning"
        cluster = self._cluster
        await Processor(cluster, position, patterns, handle, start, idle, on_gone, on_restore).run()

    async def request(
        self,
        namespace: str,
        data: object = None,
        *,
        attributes: Attributes | None = None,
        key: str | None = None,
        reply_in: str | None = None,
        timeout: Duration = 5,
    ) -> Event:
        """Produces an event, and returns its first child in `reply_in`, or in NAMESPACE/reply.

        Raises ErrorReply if the worker reports a failure, and NoReply after `timeout`.
        """
        produced = await self.produce(namespace, data, attributes=attributes, key=key)
        reply_in = reply_in or namespace + "/reply"
        seconds = seconds_of(timeout)
        query = {
            "namespace": pattern_of(reply_in),
            "from": produced.id,
            "parent": produced.id,
            "follow": True,
        }
        read = AsyncEvents(self._cluster, query, 1, lambda _: None, time.monotonic() + seconds)
        try:
            async with read:
                (reply,) = [event async for event in read]
        except Unavailable as error:
            missing = NoReply(
                f"no reply in {reply_in} within {seconds:g} s: is a worker running? "
                "It may also have parked the request"
            )
            missing.produced = produced
            raise missing from error
        if "error" in reply.attributes:
            failure = ErrorReply(f"the worker has failed: {reply.attributes['error']!s}")
            failure.reply, failure.data = reply, reply.data
            raise failure
        return reply

    async def subscribe(
        self,
        name: str,
        /,
        *patterns: str | Iterable[str],
        start: str | None = None,
        from_id: str | None = None,
        since: datetime | str | None = None,
        ack_wait: Duration | None = None,
        retry_delay: Duration | None = None,
        retry_delay_max: Duration | None = None,
        attributes: Attributes | None = None,
        any_attributes: Attributes | None = None,
        rate: str | None = None,
        update: bool = False,
        **options: object,
    ) -> dict[str, Any]:
        """Creates a durable subscription unless it exists, and returns its description.

        A failed job comes again after `retry_delay`, doubled for each earlier attempt up to
        `retry_delay_max`. Further options are those of `weir subscriptions create`, such as
        `attempts` and `group_key`. Raises Conflict if the subscription exists with other options.
        With `update`, the given attempts, ack_wait, concurrency and retry delays replace its own.
        `attributes` and `any_attributes` select events, as in `consume`. Patterns may come in a
        list. `rate` is as in `set_subscription`; only `update` replaces another rate.
        """
        self._cluster.warn_of_contradictions(attributes)
        query = {
            "attr": condition_parameters(attributes),
            "attr-any": any_attribute_parameters(any_attributes),
        }
        options |= {"namespace": pattern_list(patterns) or None, "from": start_of(start, from_id)}
        options["since"] = time_text(since)
        options["ack_wait"] = duration_text(ack_wait)
        options["retry_delay"] = duration_text(retry_delay)
        options["retry_delay_max"] = duration_text(retry_delay_max)
        body = {
            option: duration_text(value) if isinstance(value, timedelta) else value
            for option, value in options.items()
            if value is not None
        }
        return await subscribe(self._cluster, name, query, body, update, rate)

    async def unsubscribe(self, name: str) -> None:
        """Deletes a durable subscription, or raises NotFound."""
        await self._cluster.call(Request("DELETE", subscription_path(name)))

    async def retry(self, name: str, ids: Iterable[str] | None = None) -> int:
        """Gives parked events back to this subscription only, and returns how many.

        `ids` names parked events or their originals; None means all. It needs an administrator.
        """
        return await self._unpark(name, "retry", "retried", ids)

    async def discard(self, name: str, ids: Iterable[str] | None = None) -> int:
        """Drops parked events for good, and returns how many. Otherwise like `retry`."""
        return await self._unpark(name, "discard", "discarded", ids)

    async def _unpark(self, name: str, action: str, key: str, ids: Iterable[str] | None) -> int:
        if isinstance(ids, str):
            raise TypeError("ids must be a list of ids, not one string")
        bodies = [b""]
        if ids is not None:
            listed, step = list(ids), PARKED_IDS_PER_REQUEST
            parts = (listed[at : at + step] for at in range(0, len(listed), step))
            bodies = [to_json({"ids": part}).encode() for part in parts]
        count = 0
        for body in bodies:
            # A second node would retry the same events while the first is still at work.
            attempts = Attempts(self._cluster, self._cluster.timeout, PARKED_WAIT_SECONDS)
            request = Request("POST", f"{subscription_path(name)}/{action}", body=body)
            count += int((await attempts.call(request))[key])
        return count

    def work(
        self,
        name: str,
        *,
        batch: int = 1,
        idle: Duration | None = None,
        on_gone: OnGone | None = None,
        retry_delay: Duration | None = None,
        retry_delay_max: Duration | None = None,
        time_limit: Duration | None = None,
    ) -> AsyncGenerator[AsyncJob, None]:
        """Iterates over the jobs of a subscription, for ever or until none has come for `idle`.

        It fetches up to `batch` jobs at once, and extends their leases. A job counts as failed if
        the loop moves on or ends without its `ack`, unless its task is cancelled. A failed job
        comes again after `retry_delay`, doubled for each earlier attempt up to `retry_delay_max`.
        Given one of them, the other defaults to 1 s or 5 minutes. With neither, the subscription's
        delays apply. A job that takes longer than `time_limit` has failed, and the rest of its
        batch goes back. Your code is not interrupted.
        """
        backoff = Backoff(retry_delay, retry_delay_max)
        worker = Worker(self._cluster, name, batch, idle, on_gone, backoff, time_limit)
        return _generate_jobs(worker)

    async def handle(
        self,
        name: str,
        handler: Callable[[AsyncJob], object],
        *,
        concurrency: int = 1,
        batch: int = 1,
        idle: Duration | None = None,
        time_limit: Duration | None = None,
        stop: asyncio.Event | None = None,
        on_error: Callable[[BaseException, AsyncJob], object] | None = None,
        on_gone: OnGone | None = None,
        retry_delay: Duration | None = None,
        retry_delay_max: Duration | None = None,
    ) -> None:
        """Awaits `handler` for each job, in `concurrency` tasks.

        If it returns, the job is done. If it raises, the job has failed, or with Park is parked;
        the error goes to `on_error`, or else to the log. After `time_limit`, the job has failed,
        and its handler is cancelled. Once `stop` is set, the running jobs finish, and the call
        returns. If the call is cancelled, so are the handlers, and their jobs go back without an
        attempt. The other options are those of `work`.
        """
        if not callable(handler):
            raise TypeError("the handler must be a function")
        handling = Handling(
            self._cluster,
            name,
            handler,
            batch=batch,
            idle=idle,
            time_limit=time_limit,
            stop=stop,
            on_error=on_error,
            on_gone=on_gone,
            backoff=Backoff(retry_delay, retry_delay_max),
        )
        await handling.run(concurrency)

    async def put_blob(self, content: bytes | BinaryIO | os.PathLike[str]) -> str:
        """Stores bytes, the rest of an open file, or a Path. Returns the name, "sha256-..."."""
        if isinstance(content, str):
            raise TypeError("pass a pathlib.Path for a file, or bytes for the content itself")
        if isinstance(content, os.PathLike):
            with open(content, "rb") as file:
                return await Upload(self._cluster, file).run()
        if isinstance(content, (bytes, bytearray, memoryview)):
            content = io.BytesIO(content)
        return await Upload(self._cluster, content).run()

    def get_blob(self, name: str) -> AsyncGenerator[bytes, None]:
        """Iterates over the pieces of a blob. A wrong hash raises BadBlob after the last piece."""
        return _generate(Download(self._cluster, name))
