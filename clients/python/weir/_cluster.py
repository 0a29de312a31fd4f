"""Chooses the node for a request, and decides whether a failed request may be sent again."""

import contextlib
import enum
import itertools
import json
import logging
import math
import random
import ssl
import time
from collections.abc import Callable, Sequence
from typing import Any

from ._credentials import TOKEN_FAILURE
from ._errors import Unavailable, UnknownOutcome, VersionConflict, WeirError, error_of_answer
from ._events import Attributes, contradictions
from ._http import Exchange, Node, Request
from ._identity import Identity, WrongCluster
from ._pool import Ticket
from ._runtime import Connection, Runtime

log = logging.getLogger("weir")

SILENCE_SECONDS_MAX = 10.0
DOUBLED_SILENCE_SECONDS_MAX = 120.0
CONNECT_SECONDS_MAX = 3.0  # while there are nodes that the call has not tried
UPLOAD_BYTES_PER_SECOND = 16_000  # the end of an upload waits in buffers, and drains unseen
PAUSE_SECONDS_MAX = 1.0
RETRY_AFTER_SECONDS_MAX = 10.0
WARNINGS_REMEMBERED = 1000
THROTTLED = "HTTP status 429, too many requests"

# After these errors nothing is stored, and another node or a later attempt may succeed.
_REFUSALS = (
    "no_leader", "busy", "shutting_down", "not_member", "disk_full", "slow", "out_of_reach"
)


class Cluster:
    """The nodes of a client. All requests go to the current node until it fails."""

    def __init__(
        self, runtime: Runtime, nodes: Sequence[Node], identity: Identity, timeout: float
    ) -> None:
        self.runtime = runtime
        self.nodes = nodes
        self.identity = identity
        self.credentials = nodes[0].credentials
        self.current = nodes[0]
        self.timeout = timeout
        self.is_endless = False  # it serves a processor without `idle`
        self._warned: set[str] = set()
        # The lanes of tags, newest last: each with its last number, its time and its process.
        self.idle_lanes: list[tuple[str, int, float, int]] = []
        # For each namespace of snapshots: the settings and the version of the last refused one.
        self.refused_snapshots: dict[str, tuple[object, int]] = {}

    def warn_once(self, subject: str, cause: str | None = None) -> None:
        if subject not in self._warned:
            if len(self._warned) >= WARNINGS_REMEMBERED:
                self._warned.clear()
            self._warned.add(subject)
            if cause is None:
                log.warning("%s", subject)
            else:
                log.warning("%s: %s", subject, cause)

    def warn_of_plain(self, namespace: str) -> None:
        self.warn_once(
            f"plain events were stored in {namespace}, which has numbered events",
            "load, execute and update fail there. Pass an expect, such as 'any'",
        )

    def warn_of_cancelled(self, namespace: str, timer: str | None) -> None:
        self.warn_once(
            f"no timer was set in {namespace}, because the key belongs to the cancelled timer "
            f"{timer}",
            "to set another timer, use a new key",
        )

    def warn_of_contradictions(self, attributes: Attributes | None) -> None:
        for key in contradictions(attributes):
            self.warn_once(
                f"an event must have all the given values of the attribute {key}",
                "for any of them, use any_attributes",
            )

    @property
    def silence_limit(self) -> float:
        return min(SILENCE_SECONDS_MAX, self.timeout / 2)

    def choose(self) -> Node:
        """Returns the node for an attempt. Its silence counts across calls, also cancelled ones."""
        node = self.current
        if time.monotonic() - node.silent_since >= self.silence_limit:
            log.warning("%s has not answered for %g s", node.url, self.silence_limit)
            self.leave(node)
        return self.current

    def leave(self, node: Node) -> None:
        node.silent_since = math.inf
        if self.current is node:
            self.current = self.after(node)

    def after(self, node: Node) -> Node:
        return self.nodes[(self.nodes.index(node) + 1) % len(self.nodes)]

    def change_to(self, node: Node) -> None:
        self.current.silent_since = math.inf
        self.current = node

    async def call(self, request: Request, timeout: float | None = None) -> Any:
        """Sends a request that is safe to repeat, and returns its JSON, or the first line of it."""
        return await Attempts(self, timeout or self.timeout).call(request)


class TokenWait(enum.Enum):
    """For how long a request calls a token function that has failed again."""

    NONE = enum.auto()
    TIMEOUT = enum.auto()
    ENDLESS = enum.auto()  # that time does not count towards the timeout


class AttemptError(Exception):
    """An attempt has failed: its node, the error, and whether it may have had its effect.

    Without an error, the next attempt goes to the same node at once.
    """


class Attempts:
    """The attempts at one request. They end `timeout` after the start or the last `reset`."""

    before_sending: Callable[[], None] | None = None  # called when an attempt has its place
    _repeat_at: Node | None = None  # the node for the next repeat of a tag, which needs no place

    def __init__(
        self,
        cluster: Cluster,
        timeout: float,
        wait: float = 0.0,
        is_optional: bool = False,
        token_wait: TokenWait = TokenWait.NONE,
        outwaits_429: bool = False,
    ) -> None:
        """The node may hold its answer back for `wait` seconds on purpose.

        An optional request gets one attempt, because the caller has better things to do.
        With `outwaits_429`, the timeout begins again after each answer with that status.
        """
        self._outwaits_429 = outwaits_429
        self._cluster = cluster
        self._is_optional = is_optional
        self._token_wait = TokenWait.ENDLESS if cluster.is_endless else token_wait
        self._timeout = timeout
        self._wait = wait
        self._denials: set[int | None] = set()  # each of these statuses has had its second attempt
        self._first_silence = min(cluster.silence_limit, timeout / 2)
        self.reset()

    def reset(self) -> None:
        self.silence = self._first_silence  # for which a node may be silent, beyond `wait`
        self._deadline = time.monotonic() + self._wait + self._timeout
        self._failures: dict[str, str] = {}
        self._count = 0
        self._timeouts = 0  # in this round
        self._retry_after = 0.0  # the longest in this round
        self._hopeless: set[Node] = set()  # the nodes whose last failure will not pass

    def _left(self) -> float:
        return self._deadline - time.monotonic()

    def _choose(self) -> Node:
        return self._cluster.choose()

    def _leave(self, node: Node, error: Exception) -> None:
        self._cluster.leave(node)

    async def failed(self, node: Node, error: Exception) -> None:
        """Moves on to the next node, after a pause if all have failed; or raises Unavailable."""
        cluster = self._cluster
        cause = str(error) or "timed out"
        last = self._failures.get(node.url)
        if last is None or (cause == THROTTLED and last != THROTTLED):
            log.warning("%s has failed: %s", node.url, cause)
        self._failures[node.url] = cause
        self._count += 1
        self._timeouts += isinstance(error, TimeoutError)
        self._denials.clear()  # an outage may outlast several tokens
        self._leave(node, error)
        # Concurrent calls move the current node too, so this call may meet one node repeatedly.
        if isinstance(error, ssl.SSLCertVerificationError | WrongCluster):
            self._hopeless.add(node)
        else:
            self._hopeless.discard(node)
        is_hopeless = self._hopeless.issuperset(cluster.nodes)
        if self._left() <= 0 or is_hopeless or self._is_optional:
            raise self._unavailable() from error
        if self._count % len(cluster.nodes) == 0:
            await self._end_round()

    def _unavailable(self) -> Unavailable:
        causes = "; ".join(f"{url}: {cause}" for url, cause in self._failures.items())
        return Unavailable(f"no node has served the request ({causes})")

    async def _end_round(self) -> None:
        cluster = self._cluster
        if self._timeouts == len(cluster.nodes):  # the network may only be slow
            most = min(cluster.timeout, self._left(), DOUBLED_SILENCE_SECONDS_MAX)
            self.silence = max(self._first_silence, min(2 * self.silence, most))
        asked = min(self._retry_after, RETRY_AFTER_SECONDS_MAX)
        self._timeouts, self._retry_after = 0, 0.0
        await self._pause(self._count // len(cluster.nodes), asked)

    async def _pause(self, rounds: int, least: float = 0.0) -> None:
        pause = min(PAUSE_SECONDS_MAX, 0.025 * 2 ** min(rounds, 10)) * random.uniform(0.5, 1)
        await self._cluster.runtime.sleep(max(0, min(max(pause, least), self._left())))

    async def open(self, request: Request) -> Exchange:
        """Returns a successful answer, whose body the caller reads."""
        return (await self._send(request, streams=True))[0]

    async def call(self, request: Request) -> Any:
        return (await self._send(request))[1]

    async def produce(
        self, request: Request, key: str | None, only_trims: bool = False
    ) -> tuple[int, Any]:
        """Returns status and JSON. Only a key lets it send the request twice."""
        doubts: list[Exception] = []
        once = key is None
        try:
            exchange, answer = await self._send(request, doubts, once)
            return exchange.status, answer
        except WeirError as error:
            # An earlier attempt may still be stored, unless the version is already too high for it.
            is_passed = isinstance(error, VersionConflict) and error.expectation == "too_low"
            if not doubts or (is_passed and key is not None):
                raise
            raise unknown_outcome(error, key, only_trims) from error

    async def change(self, request: Request, remedy: str) -> Any:
        """Sends a request that must not be repeated, and returns its JSON."""
        doubts: list[Exception] = []
        try:
            return (await self._send(request, doubts, once=True))[1]
        except WeirError as error:
            if not doubts:
                raise
            raise UnknownOutcome(f"the change may have been stored: {error}; {remedy}") from error

    async def _send(
        self,
        request: Request,
        doubts: list[Exception] | None = None,
        once: bool = False,
        streams: bool = False,
    ) -> tuple[Exchange, Any]:
        """Adds to `doubts` each failure after which the request may have had its effect."""
        self._denials.clear()
        while True:
            await self._prepare_token()
            try:
                return await self._attempt(request, once, streams)
            except AttemptError as failure:
                node, error, is_in_doubt = failure.args
            if error is None:
                continue
            if is_in_doubt and doubts is not None:
                doubts.append(error)
            if is_in_doubt:
                self._note_doubt(node, error, once)
            await self.failed(node, error)

    def _note_doubt(self, node: Node, error: Exception, once: bool) -> None:
        """Raises WeirError unless the request may be sent again."""
        if once:
            self._cluster.leave(node)
            raise WeirError(f"{node.url}: {str(error) or 'timed out'}") from error

    async def _prepare_token(self) -> None:
        if self._token_wait is TokenWait.NONE:
            await self._cluster.credentials.prepare()
        elif self._token_wait is TokenWait.TIMEOUT:
            await self._wait_for_token()
        else:
            left, self._deadline = self._left(), math.inf
            await self._wait_for_token()
            self._deadline = time.monotonic() + left

    async def _wait_for_token(self) -> None:
        credentials = self._cluster.credentials
        next_warning = 0.0
        for rounds in itertools.count(1):
            try:
                return await credentials.prepare_in_background(self._deadline)
            except WeirError as error:
                if self._left() <= 0:
                    raise Unavailable(error.detail, type=TOKEN_FAILURE) from error
                if time.monotonic() >= next_warning:
                    log.warning("%s; waiting for a token", error)
                    next_warning = time.monotonic() + credentials.timeout
            await self._pause(rounds)

    async def _attempt(self, request: Request, once: bool, streams: bool) -> tuple[Exchange, Any]:
        """Makes one attempt, in a place of the node's pool if the request needs one."""
        is_held = self._wait > 0 or request.query.get("wait-for")
        is_urgent = request.is_for_worker or self._repeat_at
        is_pooled = not (is_held or is_urgent or request.query.get("follow"))
        while True:
            node = self._choose()
            with node.pool.queue() if is_pooled else contextlib.nullcontext() as ticket:
                if ticket and not await self._wait_for_place(node, ticket):
                    continue
                await self._prepare_node(node)
                if self.before_sending:
                    self.before_sending()
                if not is_held:
                    self._begin_silence(node)
                return await self._exchange(node, request, once, streams)

    async def _prepare_node(self, node: Node) -> None:
        """Lets a subclass ask the node before an attempt. It may raise AttemptError."""

    def _begin_silence(self, node: Node) -> None:
        if node is self._cluster.current:
            node.silent_since = min(node.silent_since, time.monotonic())

    async def _wait_for_place(self, node: Node, ticket: Ticket) -> bool:
        """Returns False if the client has left the node meanwhile."""
        while True:
            has_place = await node.pool.wait(ticket, max(0, min(self.silence, self._left())))
            if not has_place and (self._left() <= 0 or self._is_optional):
                self._failures.setdefault(  # the node's own refusal is the better cause
                    node.url,
                    f"all {node.pool.size} connections were busy: make fewer calls at once, or "
                    "raise max_connections",
                )
                raise self._unavailable()
            if self._choose() is not node:
                return False
            if has_place:
                return True

    async def _connect(self, node: Node) -> Connection:
        has_choice = len(self._cluster.nodes) > max(self._count, 1)
        tcp_seconds = CONNECT_SECONDS_MAX if has_choice else math.inf
        try:
            return node.take_idle() or await node.connect(self.silence, tcp_seconds)
        except OSError as error:
            raise AttemptError(node, error, False) from None

    def _answer_seconds(self, once: bool) -> float:
        # Without a second attempt, there is no reason to save time.
        return self._wait + (self._timeout if once else self.silence)

    def _outgoing(self, node: Node, request: Request) -> Request:
        """Lets a subclass add to the request just before it is sent."""
        return request

    async def _exchange(
        self, node: Node, request: Request, once: bool, streams: bool
    ) -> tuple[Exchange, Any]:
        """Raises AttemptError if another attempt may succeed."""
        cluster = self._cluster
        identity, credentials = cluster.identity, cluster.credentials
        connection = await self._connect(node)
        seconds = self._answer_seconds(once)
        seconds += min(len(request.body) / UPLOAD_BYTES_PER_SECOND, self.silence / 2)
        exchange = Exchange(node, connection, seconds)
        sent, token_serial = identity.named(self._outgoing(node, request)), credentials.serial
        try:
            answer = await _perform(exchange, identity, sent, streams)
            if request.method == "POST":  # the package has its own warning about a selection
                for text in exchange.warnings:
                    cluster.warn_once(text)
            return exchange, answer
        except OSError as error:
            raise AttemptError(node, error, True) from None
        except WeirError as error:
            if error.status == 401:
                credentials.discard(token_serial)
            raise self._failure_of(exchange, error) from None

    def _failure_of(self, exchange: Exchange, error: WeirError) -> Exception:
        """Returns an AttemptError if another attempt may succeed, and otherwise the error."""
        node = exchange.node
        if self._cluster.credentials.may_have_expired(error) and error.status not in self._denials:
            self._denials.add(error.status)
            return AttemptError(node, None, False)
        if error.type == "wrong_cluster":
            return AttemptError(node, WrongCluster(error.detail), False)
        if error.status == 429:
            return self._throttled(exchange)
        if error.type in _REFUSALS:
            return AttemptError(node, error, False)
        if not error.status or error.status < 500 or error.status == 501:
            return error
        return AttemptError(node, error, True)

    def _throttled(self, exchange: Exchange) -> AttemptError:
        self._retry_after = max(self._retry_after, exchange.retry_after)
        if self._outwaits_429:
            pause = min(self._retry_after, RETRY_AFTER_SECONDS_MAX)
            self._deadline = time.monotonic() + pause + self._timeout
        return AttemptError(exchange.node, WeirError(THROTTLED, 429), False)


def unknown_outcome(
    error: WeirError, key: str | None, only_trims: bool = False, local_url: str = ""
) -> UnknownOutcome:
    detail = f"the events may have been stored: {error}; a key makes a retry safe"
    if key is not None:
        detail = f"the events may have been stored: {error}; try again with key={key!r}"
        if local_url:
            detail += f" and local=True at {local_url}, because another node may store them again"
    elif only_trims:
        detail = f"the trim may have had its effect, or may still have it: {error}"
    unknown = UnknownOutcome(detail, error.status, error.type)
    unknown.key = key
    return unknown


async def _perform(exchange: Exchange, identity: Identity, request: Request, streams: bool) -> Any:
    try:
        await exchange.start(request)
        identity.note_answer(exchange)
        if streams and exchange.status == 200:
            return None
        body = await exchange.read_all()
    except BaseException:
        exchange.close()
        raise
    if not 200 <= exchange.status < 300:
        raise error_of_answer(exchange.status, body)
    if exchange.status == 204:
        return None
    is_document = request.headers.get("Accept") == "application/json"
    return parse_json(body if is_document else body.partition(b"\n")[0])


def parse_json(text: bytes) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        raise ConnectionError(f"the answer is not JSON: {text[:40]!r}") from None
