"""Transactions: parts in several namespaces, which are stored together or not at all."""

import json
import uuid
from collections.abc import Iterable, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import datetime
from typing import Any

from ._cluster import Attempts, Cluster, log
from ._errors import WeirError
from ._events import Duration, Expect, check_batch, due_of, encode_events, timer_members, to_json
from ._http import JSON_LINES, Request
from ._producing import key_header


@dataclass(frozen=True, slots=True)
class Append:
    """Events for a namespace: data, or NewEvents. With `expect`, they get numbers.

    With `delay` or `at`, each becomes a timer, which can only expect "any".
    """

    namespace: str
    events: Sequence[object]
    expect: Expect | None = None
    _: KW_ONLY
    delay: Duration | None = None
    at: datetime | None = None

    def __post_init__(self) -> None:
        check_batch(self.events)
        # An iterator would be empty when the caller repeats the transaction.
        object.__setattr__(self, "events", tuple(self.events))


@dataclass(frozen=True, slots=True)
class Check:
    """A condition: the transaction is stored only if the namespace is at this version."""

    namespace: str
    expect: Expect


@dataclass(frozen=True, slots=True)
class Trim:
    """Removes a namespace's numbered events: all but the last `keep`, or those below `before`."""

    namespace: str
    _: KW_ONLY
    keep: int | None = None
    before: int | None = None

    def __post_init__(self) -> None:
        if (self.keep is None) == (self.before is None):
            raise ValueError("a Trim needs either keep or before")


@dataclass(frozen=True, slots=True)
class Cancel:
    """Cancels the namespace's timer with this id. If that is too late, the other parts go on."""

    namespace: str
    timer: str


Part = Append | Check | Trim | Cancel


@dataclass(frozen=True, slots=True)
class PartResult:
    """`id` and `number` are those of the part's first event, and `version` is the one after it.

    Timers have `timer`, the first id, and `due`. A Cancel is `cancelled` if the timer never fires.
    In a repeat, timers have only `timer`, if the node can tell it, and perhaps `cancelled`.
    """

    id: str | None
    count: int
    number: int | None
    version: int | None
    removed: int
    timer: str | None = None
    due: datetime | None = None
    cancelled: bool | None = None


@dataclass(frozen=True, slots=True)
class Committed:
    """The result of a transaction. `id` and `number` are those of its first event.

    If it is `repeated`, an earlier attempt or call has stored it. `parts` then tells only of
    timers, and is empty if it has none.
    """

    id: str | None
    number: int | None
    cursor: str
    repeated: bool
    parts: tuple[PartResult, ...]


def encode_part(part: Part) -> bytes:
    """Returns one line of JSON."""
    if not isinstance(part, (Append, Check, Trim, Cancel)):
        kind = type(part).__name__
        raise TypeError(f"a part is an Append, a Check, a Trim or a Cancel, not a {kind}")
    members = ['"namespace":' + to_json(part.namespace)]
    if isinstance(part, Trim):
        bound = {"before": part.before} if part.keep is None else {"keep": part.keep}
        members.append('"trim":' + to_json(bound))
    elif isinstance(part, Cancel):
        members.append('"cancel":' + to_json(part.timer))
    elif part.expect is not None:
        members.append('"expect":' + to_json(part.expect))
    if isinstance(part, Append) and part.events:
        timer = timer_members(part.delay, part.at)
        members += [f'"{name}":{to_json(value)}' for name, value in timer.items()]
        members.append(f'"events":[{",".join(encode_events(part.events))}]')
    return f"{{{','.join(members)}}}\n".encode()


def _has_events(part: Part) -> bool:
    return isinstance(part, Append) and bool(part.events)


def _plain_namespaces(body: bytes) -> str:
    """Names the namespaces of a transaction's plain parts, because the answer does not."""
    parts = map(json.loads, body.splitlines())
    names = {part["namespace"] for part in parts if "events" in part and "expect" not in part}
    listed = ", ".join(sorted(names)[:3]) + (" and others" if len(names) > 3 else "")
    return f"at least one of {listed}" if len(names) > 1 else listed


def _result_of(part: dict[str, Any]) -> PartResult:
    return PartResult(
        part.get("id"),
        part.get("count") or 0,
        part.get("number"),
        part.get("version"),
        part.get("removed", 0),
        part.get("timer"),
        due_of(part),
        part.get("cancelled"),
    )


def _committed_of(answer: dict[str, Any]) -> Committed:
    parts = tuple(map(_result_of, answer["parts"] or ()))
    return Committed(answer["id"], answer["number"], answer["cursor"], answer["repeated"], parts)


def _warn_of_cancelled(cluster: Cluster, body: bytes, results: Sequence[PartResult]) -> None:
    for line, result in zip(body.splitlines(), results):
        if result.cancelled and "events" in (part := json.loads(line)):
            cluster.warn_of_cancelled(part["namespace"], result.timer)


async def commit(
    cluster: Cluster,
    lines: Iterable[bytes],
    key: str | None = None,
    *,
    stores: bool = False,
    is_optional: bool = False,
) -> Committed:
    """Sends the encoded parts until a node answers, so a repeat must be harmless.

    With `stores`, only a key lets it repeat, and an error after a lost answer is UnknownOutcome.
    """
    request = Request("POST", "/transactions", {}, b"".join(lines), JSON_LINES | key_header(key))
    attempts = Attempts(cluster, cluster.timeout, is_optional=is_optional)
    if stores:
        _, answer = await attempts.produce(request, key, only_trims=key is None)
    else:
        answer = await attempts.call(request)
    if answer.get("mixed"):
        cluster.warn_of_plain(_plain_namespaces(request.body))
    elif "remark" in answer:
        log.info("a transaction: %s", answer["remark"])
    committed = _committed_of(answer)
    if committed.repeated:
        _warn_of_cancelled(cluster, request.body, committed.parts)
    return committed


async def transact(cluster: Cluster, parts: Sequence[Part], key: str | None) -> Committed:
    lines = [encode_part(part) for part in parts]
    has_events = any(map(_has_events, parts))
    if key is None and has_events:
        key = uuid.uuid4().hex  # otherwise a retry would store the events twice
    # Trims alone cannot have a key. A second attempt could remove the caller's later events.
    stores = has_events or any(isinstance(part, Trim) for part in parts)
    return await commit(cluster, lines, key, stores=stores)


async def drop_old(cluster: Cluster, namespace: str, keep: int, topic: str) -> None:
    """Trims snapshots or positions. If that fails they only take space, so it is a warning."""
    try:
        await commit(cluster, [encode_part(Trim(namespace, keep=keep))], is_optional=True)
    except WeirError as error:
        remedy = f"give the token the right to trim, or set a policy with --last {keep}"
        cluster.warn_once(f"old events stay in {topic}", f"{error}; {remedy}")
