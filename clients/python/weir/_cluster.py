"""Chooses the node for a request, and decides whether a failed request may be sent again."""

import contextlib
import json
import logging
import random
import ssl
import time
from collections.abc import Sequence
from typing import Any

from ._errors import Unavailable, UnknownOutcome, VersionConflict, WeirError
from ._errors import error_of_answer, old_nodes_explained
from ._events import Attributes, contradictions
from ._http import Exchange, Node, Request
from ._identity import HEADER, Identity, WrongCluster
from ._runtime import Runtime

log = logging.getLogger("weir")

SILENCE_SECONDS_MAX = 10.0
PAUSE_SECONDS_MAX = 1.0
PROBE_SECONDS = 2.0
SEARCH_PAUSE_SECONDS = 5.0
WARNINGS_REMEMBERED = 1000

# After these errors nothing is stored, and another node or a later attempt may succeed.
_REFUSALS = ("no_leader", "busy", "shutting_down", "not_member", "disk_full", "slow")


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
        self._next_search = 0.0
        self._warned: set[str] = set()
        # For each namespace of snapshots: the settings and the version of the last refused one.
        self.refused_snapshots: dict[str, tuple[object, int]] = {}

    def warn_once(self, subject: str, cause: str) -> None:
        if subject not in self._warned:
            if len(self._warned) >= WARNINGS_REMEMBERED:
                self._warned.clear()
            self._warned.add(subject)
            log.warning("%s: %s", subject, cause)

    def warn_of_plain(self, namespace: str) -> None:
        self.warn_once(
            f"plain events were stored in {namespace}, which has numbered events",
            "load, execute and update skip them. Pass an expect, such as 'any'",
        )

    def warn_of_contradictions(self, attributes: Attributes | None) -> None:
        for key in contradictions(attributes):
            self.warn_once(
                f"an event must have all the given values of the attribute {key}",
                "for any of them, use any_attributes",
            )

    def leave(self, node: Node) -> None:
        if self.current is node:
            self.current = self.nodes[(self.nodes.index(node) + 1) % len(self.nodes)]

    async def find_better_node(self, reach: int | None, needed: str | None = None) -> bool:
        """Changes to a node that reaches more members than a node that is cut off has said.

        That node must know the subscription whose path is `needed`.
        """
        if reach is None or len(self.nodes) == 1 or time.monotonic() < self._next_search:
            return False
        request = Request("GET", "/readyz", {"read": True, "reach": reach + 1})
        for node in self.nodes:
            if await self._probe(node, request) and (
                needed is None or await self._probe(node, Request("GET", needed, {}))
            ):
                self.current = node
                return True
        self._next_search = time.monotonic() + SEARCH_PAUSE_SECONDS
        return False

    async def _probe(self, node: Node, request: Request) -> bool:
        try:
            exchange = Exchange(node, await node.connect(PROBE_SECONDS), PROBE_SECONDS)
            with contextlib.closing(exchange):
                await exchange.start(self.identity.named(request, node))
                await exchange.read_all()
        except OSError:
            return False
        return exchange.status == 200

    async def call(self, request: Request, timeout: float | None = None) -> Any:
        """Sends a request that is safe to repeat, and returns its JSON, or the first line of it."""
        return await Attempts(self, timeout or self.timeout).call(request)

    async def call_new_path(self, request: Request) -> Any:
        """Like `call`, for a path that nodes up to 1.1.0 lack."""
        with old_nodes_explained():
            return await self.call(request)


class Attempts:
    """The attempts at one request. They end `timeout` after the start or the last `reset`."""

    def __init__(
        self, cluster: Cluster, timeout: float, wait: float = 0.0, is_optional: bool = False
    ) -> None:
        """The node may hold its answer back for `wait` seconds on purpose.

        An optional request gets one attempt, because the caller has better things to do.
        """
        self._cluster = cluster
        self._is_optional = is_optional
        self._timeout = timeout
        self._wait = wait
        self._denials: set[int | None] = set()  # each of these statuses has had its second attempt
        self.silence = wait + min(SILENCE_SECONDS_MAX, cluster.timeout / 2, timeout / 2)
        self.reset()

    def reset(self) -> None:
        self._deadline = time.monotonic() + self._wait + self._timeout
        self._failures: dict[str, str] = {}
        self._count = 0
        self._hopeless: set[Node] = set()  # the nodes whose last failure will not pass

    async def failed(self, node: Node, error: Exception) -> None:
        """Moves on to the next node, after a pause if all have failed; or raises Unavailable."""
        cluster = self._cluster
        cause = str(error) or "timed out"
        if node.url not in self._failures:
            log.warning("%s has failed: %s", node.url, cause)
        self._failures[node.url] = cause
        self._count += 1
        self._denials.clear()  # an outage may outlast several tokens
        cluster.leave(node)
        rounds, rest = divmod(self._count, len(cluster.nodes))
        left = self._deadline - time.monotonic()
        # Concurrent calls move the current node too, so this call may meet one node repeatedly.
        if isinstance(error, ssl.SSLCertVerificationError | WrongCluster):
            self._hopeless.add(node)
        else:
            self._hopeless.discard(node)
        is_hopeless = self._hopeless.issuperset(cluster.nodes)
        if left <= 0 or is_hopeless or self._is_optional:
            causes = "; ".join(f"{url}: {cause}" for url, cause in self._failures.items())
            raise Unavailable(f"no node has served the request ({causes})") from error
        if rest == 0:
            pause = min(PAUSE_SECONDS_MAX, 0.025 * 2 ** min(rounds, 10)) * random.uniform(0.5, 1)
            await cluster.runtime.sleep(min(pause, left))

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
        if once:
            self.silence = self._wait + self._timeout  # there is no second attempt to save time for
        try:
            exchange, answer = await self._send(request, doubts, once)
            return exchange.status, answer
        except WeirError as error:
            # An earlier attempt may still be stored, unless the version is already too high for it.
            is_passed = isinstance(error, VersionConflict) and error.expectation == "too_low"
            if not doubts or (is_passed and key is not None):
                raise
            detail = f"the events may have been stored: {error}; a key makes a retry safe"
            if key is not None:
                detail = f"the events may have been stored: {error}; try again with key={key!r}"
            elif only_trims:
                detail = f"the trim may have had its effect, or may still have it: {error}"
            unknown = UnknownOutcome(detail, error.status, error.type)
            unknown.key = key
            raise unknown from error

    async def change(self, request: Request, remedy: str) -> Any:
        """Sends a request that must not be repeated, and returns its JSON."""
        doubts: list[Exception] = []
        self.silence = self._wait + self._timeout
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
        identity, credentials = self._cluster.identity, self._cluster.credentials
        self._denials.clear()
        while True:
            token_serial = await credentials.prepare()
            node = self._cluster.current
            try:
                connection = await identity.connect(node, self.silence)
            except OSError as error:
                await self.failed(node, error)
                continue
            exchange = Exchange(node, connection, self.silence)
            sent = identity.named(request, node)
            failure: Exception
            try:
                return exchange, await _perform(exchange, identity, sent, streams)
            except OSError as error:
                failure = error
            except WeirError as error:
                if error.status == 401:
                    credentials.discard(token_serial)
                if credentials.may_have_expired(error) and error.status not in self._denials:
                    self._denials.add(error.status)
                    continue
                if error.status == 501 and not exchange.cluster and HEADER in sent.headers:
                    await self._meet_old_node(node)
                    continue
                if error.type == "wrong_cluster":
                    await self.failed(node, WrongCluster(error.detail))
                    continue
                if error.type in _REFUSALS:
                    await self.failed(node, error)
                    continue
                if not error.status or error.status < 500 or error.status == 501:
                    raise
                failure = error
            if doubts is not None:
                doubts.append(failure)
            if once:
                self._cluster.leave(node)
                raise WeirError(f"{node.url}: {str(failure) or 'timed out'}") from failure
            await self.failed(node, failure)

    async def _meet_old_node(self, node: Node) -> None:
        try:
            await self._cluster.identity.compare_status(node, self.silence)
        except OSError as error:
            await self.failed(node, error)


async def _perform(exchange: Exchange, identity: Identity, request: Request, streams: bool) -> Any:
    try:
        await exchange.start(request)
        identity.note_answer(exchange)
        if not exchange.cluster and exchange.status < 300:
            await identity.learn_from_status(exchange.node, exchange.seconds)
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
