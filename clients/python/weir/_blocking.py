"""The blocking client: it runs the methods of the asyncio client on blocking sockets."""

import functools
import inspect
import ssl
import threading
from collections.abc import Callable, Coroutine, Generator, Iterable, Sequence
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from ._aggregates import Aggregate, Loaded
from ._blobs import Download
from ._client import AsyncWeir, Source
from ._events import Duration, Event, Produced, Timer, start_of
from ._handling import Handling, log_failure
from ._http import CONNECTIONS_DEFAULT
from ._interrupts import SignalWatch, is_handling_interrupt
from ._managing import Namespace, Subscription, Token
from ._managing import namespace_pages, subscription_pages, token_pages
from ._processing import Processor
from ._reading import AsyncEvents, OnGone, OnRestore
from ._runtime import BlockingRuntime, run
from ._timers import TimerPages
from ._transacting import Part
from ._working import AsyncJob, Backoff, LeasedEvent, Worker

P = ParamSpec("P")
T = TypeVar("T")
Inner = TypeVar("Inner")


def _blocking(
    method: Callable[Concatenate[Inner, P], Coroutine[Any, Any, T]]
) -> Callable[Concatenate[Any, P], T]:
    """Returns a method with the same arguments, which runs `method` on `self._inner`."""

    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._inner, *args, **kwargs))

    return call


def _generate(source: Source[T]) -> Generator[T, None, None]:
    try:
        while (item := run(source.next())) is not None:
            yield item
    finally:
        run(source.close())


class Events:
    """An iterator over events."""

    def __init__(self, inner: AsyncEvents) -> None:
        self._inner = inner

    @property
    def cursor(self) -> str | None:
        """The position after the yielded events, or None if no position is known yet."""
        return self._inner.cursor

    @property
    def caught_up(self) -> bool:
        """Whether all events that existed at the start have been yielded."""
        return self._inner.caught_up

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Event:
        inner = self._inner  # this repeats its __anext__, to save a call for each event
        if not inner._ready and not run(inner._advance()):
            raise StopIteration
        line = inner._ready.pop()
        inner.cursor = line.get("cursor", inner.cursor)
        return Event(line)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    close = _blocking(AsyncEvents.aclose)


def _iterating(
    method: Callable[Concatenate[AsyncWeir, P], AsyncEvents]
) -> Callable[Concatenate[Any, P], Events]:
    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> Events:
        return Events(method(self._inner, *args, **kwargs))

    return call


class Job(LeasedEvent):
    """An event that this worker holds until it calls `ack`, `nack` or `park`."""

    __slots__ = ("_inner",)

    def __init__(self, inner: AsyncJob) -> None:
        super().__init__(inner._fields)
        self._inner = inner

    @property
    def timed_out(self) -> bool:
        """Whether `time_limit` has failed the job. All its methods then raise LeaseLost."""
        return self._inner.timed_out

    ack = _blocking(AsyncJob.ack)
    nack = _blocking(AsyncJob.nack)
    park = _blocking(AsyncJob.park)
    reply = _blocking(AsyncJob.reply)


def _generate_jobs(worker: Worker) -> Generator[Job, None, None]:
    watch = SignalWatch()
    try:
        while (job := run(worker.next())) is not None:
            watch.has_interrupted = False  # the program has caught an earlier one
            yield Job(job)
    except GeneratorExit:
        pass  # it would hide the exception that the caller is handling
    finally:
        watch.close()
        run(worker.close(watch.has_interrupted or is_handling_interrupt()))


class _OnBlockingSockets(AsyncWeir):
    _runtime = BlockingRuntime()


class Weir:
    """A client for the nodes at `urls`, which belong to one cluster. Threads may share it.

    A call tries the nodes for about `timeout` seconds. `tls` is for https URLs, and defaults to
    the system's certificates. The client uses only nodes of one cluster: that with the uuid
    `cluster`, or else the first that answers. `token` may be a function, which is
    called at the first request, and again when a node refuses its token. At most `max_connections`
    calls are under way at a node, besides tails and workers; further calls wait.
    """

    def __init__(
        self,
        *urls: str,
        token: str | Callable[[], str] | None = None,
        timeout: Duration = 30,
        tls: ssl.SSLContext | None = None,
        cluster: str | None = None,
        max_connections: int = CONNECTIONS_DEFAULT,
    ) -> None:
        self._inner = _OnBlockingSockets(
            *urls,
            token=token,
            timeout=timeout,
            tls=tls,
            cluster=cluster,
            max_connections=max_connections,
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    close = _blocking(AsyncWeir.aclose)
    produce = _blocking(AsyncWeir.produce)
    produce_batch = _blocking(AsyncWeir.produce_batch)
    transact = _blocking(AsyncWeir.transact)
    timer = _blocking(AsyncWeir.timer)
    cancel_timer = _blocking(AsyncWeir.cancel_timer)
    consume = _iterating(AsyncWeir.consume)
    get = _blocking(AsyncWeir.get)
    last = _blocking(AsyncWeir.last)
    update = _blocking(AsyncWeir.update)
    request = _blocking(AsyncWeir.request)
    subscribe = _blocking(AsyncWeir.subscribe)
    unsubscribe = _blocking(AsyncWeir.unsubscribe)
    retry = _blocking(AsyncWeir.retry)
    discard = _blocking(AsyncWeir.discard)
    put_blob = _blocking(AsyncWeir.put_blob)
    subscription = _blocking(AsyncWeir.subscription)
    set_subscription = _blocking(AsyncWeir.set_subscription)
    reset_subscription = _blocking(AsyncWeir.reset_subscription)
    add_token = _blocking(AsyncWeir.add_token)
    set_token_rights = _blocking(AsyncWeir.set_token_rights)
    set_token_expiry = _blocking(AsyncWeir.set_token_expiry)
    remove_token = _blocking(AsyncWeir.remove_token)
    erase = _blocking(AsyncWeir.erase)
    policies = _blocking(AsyncWeir.policies)
    set_policy = _blocking(AsyncWeir.set_policy)
    preview_policy = _blocking(AsyncWeir.preview_policy)
    delete_policy = _blocking(AsyncWeir.delete_policy)

    def timers(
        self, pattern: str | None = None, *, wait_for: str | None = None, linearizable: bool = False
    ) -> Generator[Timer, None, None]:
        """Iterates by due time over the waiting timers whose namespace matches, or over all.

        With `linearizable`, it finds a timer that was just set at another node, and needs a
        majority of the nodes.
        """
        return _generate(TimerPages(self._inner._cluster, pattern, wait_for, linearizable))

    def namespaces(
        self, pattern: str | None = None, *, after: str | None = None
    ) -> Generator[Namespace, None, None]:
        """Iterates in byte order over the namespaces that match, or all that the token may read."""
        return _generate(namespace_pages(self._inner._cluster, pattern, after))

    def subscriptions(self) -> Generator[Subscription, None, None]:
        """Iterates over the durable subscriptions that the token may use."""
        return _generate(subscription_pages(self._inner._cluster))

    def tokens(self, *, expired: bool = False) -> Generator[Token, None, None]:
        """Iterates over the tokens by name; with `expired`, also over those that have expired."""
        return _generate(token_pages(self._inner._cluster, expired))

    def load(
        self, namespace: str, aggregate: Aggregate[T], *, skip_plain: bool = False
    ) -> Loaded[T]:
        """Returns the current state of the namespace's numbered events, and their version.

        It raises Gone if events are missing that no snapshot covers, and Conflict at plain events
        unless you pass `skip_plain`. It stores a snapshot if one is due.
        """
        return run(self._inner.load(namespace, aggregate, skip_plain=skip_plain))

    def execute(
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
        inner = self._inner
        return run(inner.execute(namespace, aggregate, decide, key=key, skip_plain=skip_plain))

    def process(
        self,
        position: str,
        patterns: str | Sequence[str],
        handle: Callable[[Event], Iterable[Part]],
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
        cluster = self._inner._cluster
        run(Processor(cluster, position, patterns, handle, start, idle, on_gone, on_restore).run())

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
    ) -> Generator[Job, None, None]:
        """Iterates over the jobs of a subscription, for ever or until none has come for `idle`.

        It fetches up to `batch` jobs at once, and a thread extends their leases. A job counts as
        failed if the loop moves on or ends without its `ack`, except after Ctrl-C. A failed job
        comes again after `retry_delay`, doubled for each earlier attempt up to `retry_delay_max`.
        If neither is given, the subscription's backoff applies, or else that of this client's
        `subscribe`, or else 1 s and 5 minutes. A job that takes longer than `time_limit` has
        failed, and the rest of its batch goes back. Your code is not interrupted.
        """
        backoff = Backoff(retry_delay, retry_delay_max)
        worker = Worker(self._inner._cluster, name, batch, idle, on_gone, backoff, time_limit)
        return _generate_jobs(worker)

    def handle(
        self,
        name: str,
        handler: Callable[[Job], object],
        *,
        concurrency: int = 1,
        batch: int = 1,
        idle: Duration | None = None,
        time_limit: Duration | None = None,
        stop: threading.Event | None = None,
        on_error: Callable[[BaseException, Job], object] | None = None,
        on_gone: OnGone | None = None,
        retry_delay: Duration | None = None,
        retry_delay_max: Duration | None = None,
    ) -> None:
        """Calls `handler` for each job, in `concurrency` threads.

        If it returns, the job is done. If it raises, the job has failed, or with Park is parked;
        the error goes to `on_error`, or else to the log. After `time_limit`, the job has failed,
        and a new thread takes the next job; the old one runs on, and can check `job.timed_out`.
        Once `stop` is set, the running jobs finish, and the call returns. Ctrl-C and SystemExit
        wait for them too. The other options are those of `work`.
        """
        if not callable(handler) or inspect.iscoroutinefunction(handler):
            raise TypeError("the handler must be a function; an async function needs AsyncWeir")
        report = on_error or log_failure
        handling = Handling(
            self._inner._cluster,
            name,
            lambda job: handler(Job(job)),
            batch=batch,
            idle=idle,
            time_limit=time_limit,
            stop=stop,
            on_error=lambda error, job: report(error, Job(job)),
            on_gone=on_gone,
            backoff=Backoff(retry_delay, retry_delay_max),
        )
        run(handling.run(concurrency))

    def get_blob(self, name: str) -> Generator[bytes, None, None]:
        """Iterates over the pieces of a blob. A wrong hash raises BadBlob after the last piece."""
        return _generate(Download(self._inner._cluster, name))
