"""Tokens, policies, subscriptions and namespaces. Results are the node's JSON, as typed dicts."""

from collections import deque
from collections.abc import AsyncGenerator, Iterable, Mapping
from datetime import datetime
from typing import Any, Literal, NotRequired, TypedDict, cast
from urllib.parse import quote

from ._cluster import Attempts, Cluster, log
from ._events import Duration, duration_text, start_of, time_text, to_json, warn_of_guess
from ._http import Request
from ._working import subscription_path

PAGE_ROWS = 1000
ERASE_WAIT_SECONDS = 600
UNIX_TIME_SECONDS_MIN = 1e9  # the year 2001, or a duration of 31 years
DOCUMENT = {"Accept": "application/json"}

Expiry = Duration | datetime | Literal["never"]


class Change(TypedDict):
    """A stored change. Unless it is `everywhere`, `text` names the members that still lack it."""

    everywhere: bool
    text: str


class NewToken(Change):
    """`token` is the secret, which no call shows again."""

    token: str


class Token(TypedDict):
    name: str
    produce: list[str]
    read: NotRequired[list[str]]
    consume: list[str]
    trim: list[str]
    monitor: bool
    delegate: bool
    admin: bool
    url: bool
    expires: str | None


class Policy(TypedDict):
    pattern: str
    age_ms: int | None
    events: int | None
    bytes: int | None
    last: int | None
    done_by: NotRequired[list[str]]
    keep_ms: NotRequired[int | None]
    keep_after_done_ms: NotRequired[int]
    obstacle: NotRequired[str]
    skips_leading_dots: NotRequired[bool]
    reaches_links: NotRequired[bool]


class PolicyPreview(TypedDict):
    """The events that a policy would remove now. With `at_least`, counting has stopped early."""

    events: int
    bytes: int
    at_least: bool
    text: str


class Erased(TypedDict):
    """The members in `unreached` still serve the events. With `at_least`, there were more."""

    events: int
    bytes: int
    at_least: bool
    unreached: list[int]
    timers: NotRequired[int]


class NamespaceEdge(TypedDict):
    id: str
    timestamp: str


class Namespace(TypedDict):
    namespace: str
    events: int
    bytes: int
    first: NamespaceEdge
    last: NamespaceEdge
    version: NotRequired[int]
    at_most: NotRequired[bool]


class Subscription(TypedDict):
    """A number is None if the node cannot tell it. Lists have no `lag_events`."""

    name: str
    generation: str
    patterns: list[str]
    names: list[str]
    attributes: list[dict[str, str]]
    any_attributes: NotRequired[list[dict[str, str]]]
    not_before: str | None
    order: Literal["arrival", "stable"]
    group_key: str
    concurrency: int
    attempts: int
    ack_wait_ms: int
    retry_delay_ms: NotRequired[int]
    retry_delay_max_ms: NotRequired[int]
    paused: NotRequired[bool]
    rate: NotRequired[str | None]
    checkpoint_every: int
    checkpoint_after_ms: int
    queue: int
    transient: bool
    cursor: str
    lag_events: int | None
    lag_ms: int | None
    void_creations: int
    void_last: str | None
    coordinator: int | None
    consumers: int | None
    in_flight: int | None
    waiting: int | None
    delayed: NotRequired[int | None]
    delivered: int | None
    redelivered: int | None
    acknowledged: int | None
    parked: int | None
    at_open_limit: bool
    skips_leading_dots: NotRequired[bool]
    attached: NotRequired[list[dict[str, Any]]]
    gone: NotRequired[dict[str, Any] | None]
    skipped: NotRequired[dict[str, Any]]


class Pages:
    """The rows of the list at /KIND, which is ordered by their member `key`."""

    def __init__(self, cluster: Cluster, kind: str, key: str, query: Mapping[str, object]) -> None:
        self._cluster = cluster
        self._kind = kind
        self._key = key
        self._query: dict[str, object] = {**query, "limit": PAGE_ROWS}
        self._rows: deque[Any] = deque()
        self._has_more = True

    async def next(self) -> Any:
        if not self._rows and self._has_more:
            request = Request("GET", "/" + self._kind, self._query, headers=DOCUMENT)
            self._rows.extend((await self._cluster.call(request))[self._kind])
            self._has_more = len(self._rows) >= PAGE_ROWS
            if self._has_more:
                self._query["after"] = self._rows[-1][self._key]
        return self._rows.popleft() if self._rows else None

    async def close(self) -> None:
        pass


def token_pages(cluster: Cluster, expired: bool) -> Pages:
    return Pages(cluster, "tokens", "name", {"all": expired})


def subscription_pages(cluster: Cluster) -> Pages:
    return Pages(cluster, "subscriptions", "name", {})


def namespace_pages(cluster: Cluster, pattern: str | None, after: str | None) -> Pages:
    return Pages(cluster, "namespaces", "namespace", {"namespace": pattern, "after": after})


async def _generate_rows(pages: Pages) -> AsyncGenerator[Any, None]:
    while (row := await pages.next()) is not None:
        yield row


def _listed(names: str | Iterable[str]) -> list[str]:
    return [names] if isinstance(names, str) else list(names)


def _rights(
    lists: Mapping[str, str | Iterable[str]], flags: Mapping[str, bool], literal: bool
) -> dict[str, object]:
    listed = {right: _listed(names) for right, names in lists.items()}
    return {**listed, **flags, "literal": literal}


def _expiry_text(expires: Expiry) -> str | None:
    if isinstance(expires, int | float) and expires >= UNIX_TIME_SECONDS_MIN:
        warn_of_guess(
            "expires looks like a Unix time, but a number is read as seconds from now: "
            "pass a datetime for a time, or a timedelta for a duration"
        )
    return time_text(expires) if isinstance(expires, datetime | str) else duration_text(expires)


def _token_path(name: str) -> str:
    return "/tokens/" + quote(name, safe="")


def _request(method: str, path: str, **members: object) -> Request:
    return Request(method, path, body=to_json(members).encode())


class Managing:
    """The methods of the client that manage the cluster.

    A change is sent only once. If its answer is lost, it raises UnknownOutcome.
    """

    _cluster: Cluster

    async def _change(self, request: Request, remedy: str = "list, or call again") -> Any:
        answer = await Attempts(self._cluster, self._cluster.timeout).change(request, remedy)
        if not answer.get("everywhere", True):
            self._cluster.warn_once(answer["text"], "the change is stored, but not everywhere")
        return answer

    def namespaces(
        self, pattern: str | None = None, *, after: str | None = None
    ) -> AsyncGenerator[Namespace, None]:
        """Iterates in byte order over the namespaces that match, or all that the token may read."""
        return _generate_rows(namespace_pages(self._cluster, pattern, after))

    def subscriptions(self) -> AsyncGenerator[Subscription, None]:
        """Iterates over the durable subscriptions that the token may use."""
        return _generate_rows(subscription_pages(self._cluster))

    async def subscription(self, name: str) -> Subscription:
        """Returns a durable subscription with its lag and its consumers, or raises NotFound."""
        return cast(Subscription, await self._cluster.call(Request("GET", subscription_path(name))))

    async def set_subscription(
        self,
        name: str,
        *,
        attempts: int | None = None,
        ack_wait: Duration | None = None,
        concurrency: int | None = None,
        retry_delay: Duration | None = None,
        retry_delay_max: Duration | None = None,
        paused: bool | None = None,
        rate: str | None = None,
    ) -> Subscription:
        """Changes the given options of a durable subscription, and returns it.

        Its position, its leases and the attempts of its jobs stay. Raises NotFound.
        While it is `paused`, it delivers nothing. `rate` limits the deliveries to all workers
        together, such as "100/1s", and "none" removes the limit.
        """
        options = {
            "attempts": attempts,
            "ack-wait": duration_text(ack_wait),
            "concurrency": concurrency,
            "retry-delay": duration_text(retry_delay),
            "retry-delay-max": duration_text(retry_delay_max),
            "paused": None if paused is None else to_json(paused),
            "rate": rate,
        }
        request = Request("PATCH", subscription_path(name), options)
        return cast(Subscription, await self._change(request, "call again"))

    async def reset_subscription(
        self,
        name: str,
        *,
        start: str | None = None,
        from_id: str | None = None,
        since: datetime | str | None = None,
        from_number: int | None = None,
    ) -> Subscription:
        """Moves a durable subscription to a new start, and returns it. Pass one of the options."""
        start = start_of(start, from_id)
        place = {"from": start, "since": time_text(since), "from-number": from_number}
        request = _request("POST", subscription_path(name) + "/reset", **place)
        return cast(Subscription, await self._change(request, "check the subscription's cursor"))

    def tokens(self, *, expired: bool = False) -> AsyncGenerator[Token, None]:
        """Iterates over the tokens by name; with `expired`, also over those that have expired."""
        return _generate_rows(token_pages(self._cluster, expired))

    async def add_token(
        self,
        name: str,
        *,
        produce: str | Iterable[str] = (),
        read: str | Iterable[str] = (),
        consume: str | Iterable[str] = (),
        trim: str | Iterable[str] = (),
        monitor: bool = False,
        delegate: bool = False,
        admin: bool = False,
        url: bool = False,
        literal: bool = False,
        expires: Expiry = "never",
    ) -> NewToken:
        """Makes a token with the rights of `weir access add`. Raises Conflict if the name is taken.

        `expires` is a duration from now, a time, or "never".
        """
        rights = _rights(
            {"produce": produce, "read": read, "consume": consume, "trim": trim},
            {"monitor": monitor, "delegate": delegate, "admin": admin, "url": url},
            literal,
        )
        request = _request("POST", _token_path(name), **rights, expires=_expiry_text(expires))
        remedy = "its secret is lost, so remove the token if it exists, and add it again"
        return cast(NewToken, await self._change(request, remedy))

    async def set_token_rights(
        self,
        name: str,
        *,
        produce: str | Iterable[str] = (),
        read: str | Iterable[str] = (),
        consume: str | Iterable[str] = (),
        trim: str | Iterable[str] = (),
        monitor: bool = False,
        delegate: bool = False,
        admin: bool = False,
        url: bool = False,
        literal: bool = False,
    ) -> Change:
        """Replaces all rights of a token, also for the clients that use it now."""
        rights = _rights(
            {"produce": produce, "read": read, "consume": consume, "trim": trim},
            {"monitor": monitor, "delegate": delegate, "admin": admin, "url": url},
            literal,
        )
        request = _request("PUT", _token_path(name) + "/rights", **rights)
        return cast(Change, await self._change(request))

    async def set_token_expiry(self, name: str, expires: Expiry) -> Change:
        """Lets a token expire after a duration from now, at a time, or "never"."""
        request = _request("PUT", _token_path(name) + "/expiry", expires=_expiry_text(expires))
        return cast(Change, await self._change(request))

    async def remove_token(self, name: str) -> Change:
        """Makes a token useless for good, or raises NotFound."""
        return cast(Change, await self._change(Request("DELETE", _token_path(name))))

    async def erase(
        self,
        namespace: str,
        *,
        tree: bool = False,
        before: datetime | str | None = None,
        now: bool = False,
    ) -> Erased:
        """Removes the events of exactly this namespace for good, like `weir rm --namespace`.

        `tree` also takes all namespaces below it. `before`, an id or a time, keeps the later events
        of one namespace. With `now`, it waits until the bytes have left this node's files. It needs
        an administrator.
        """
        if not isinstance(namespace, str) or not namespace:
            raise TypeError("erase needs the name of one namespace")
        if not isinstance(before, datetime | str | None):  # False or [] would erase everything
            raise TypeError(f"before is an id or a datetime, not a {type(before).__name__}")
        if not isinstance(tree, bool):
            raise TypeError(f"tree is True or False, not a {type(tree).__name__}")
        query = {"namespace": namespace, "tree": tree, "before": time_text(before), "now": now}
        attempts = Attempts(self._cluster, self._cluster.timeout, ERASE_WAIT_SECONDS if now else 0)
        erased: Erased = await attempts.change(Request("DELETE", "/events", query), "call again")
        if erased["unreached"]:
            log.warning(
                "the members %s still serve the erased events: call again when they are back",
                erased["unreached"],
            )
        return erased

    async def policies(self, namespace: str | None = None) -> list[Policy]:
        """Returns all retention policies, or those that match the namespace."""
        request = Request("GET", "/retention", {"namespace": namespace}, headers=DOCUMENT)
        return list((await self._cluster.call(request))["policies"])

    async def set_policy(
        self,
        pattern: str,
        *,
        age: Duration | None = None,
        events: int | None = None,
        bytes: int | None = None,
        last: int | None = None,
        done_by: str | Iterable[str] = (),
        keep: Duration | None = None,
        keep_after_done: Duration | None = None,
    ) -> Change:
        """Replaces the pattern's policy. All nodes then remove the events beyond it, for good."""
        durations = {"age": age, "keep": keep, "keep_after_done": keep_after_done}
        request = _policy_request(
            pattern, durations, done_by, events=events, bytes=bytes, last=last
        )
        return cast(Change, await self._change(request))

    async def preview_policy(
        self,
        pattern: str,
        *,
        age: Duration | None = None,
        events: int | None = None,
        bytes: int | None = None,
        last: int | None = None,
        done_by: str | Iterable[str] = (),
        keep: Duration | None = None,
        keep_after_done: Duration | None = None,
    ) -> PolicyPreview:
        """Counts the events that `set_policy` would remove now, and changes nothing."""
        durations = {"age": age, "keep": keep, "keep_after_done": keep_after_done}
        request = _policy_request(
            pattern, durations, done_by, events=events, bytes=bytes, last=last, dry_run=True
        )
        timeout = self._cluster.timeout  # a node is silent while it counts
        return cast(PolicyPreview, await Attempts(self._cluster, timeout, timeout).call(request))

    async def delete_policy(self, pattern: str) -> Change:
        """Deletes the policy of exactly this pattern, or raises NotFound."""
        request = Request("DELETE", "/retention", {"pattern": pattern})
        return cast(Change, await self._change(request))


def _policy_request(
    pattern: str,
    durations: Mapping[str, Duration | None],
    done_by: str | Iterable[str],
    **others: object,
) -> Request:
    times = {name: duration_text(duration) for name, duration in durations.items()}
    return _request(
        "PUT", "/retention", pattern=pattern, done_by=_listed(done_by), **times, **others
    )
