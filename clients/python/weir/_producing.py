"""Stores events."""

import re
import uuid
from datetime import datetime
from typing import Any

from ._cluster import Attempts, Cluster, TokenWait, log
from ._errors import Conflict, NotReplicated
from ._events import Attributes, Duration, Expect, Produced, attribute_parameters, duration_text
from ._events import due_of, encode_line, timer_members
from ._http import JSON_LINES, Request, header_value
from ._repeating import TaggedAttempts
from ._sharing import EVENT_BYTES_MAX, Queue

REPLICAS_SECONDS = 5.0
UNREACHABLE_VERSION = 2**53 - 1


def key_header(key: str | None) -> dict[str, str]:
    if key is None:
        return {}
    escaped = re.sub(r'["\\]', r"\\\g<0>", header_value("key", key))
    return {"Idempotency-Key": f'"{escaped}"'}


def _produced_of(answer: dict[str, Any]) -> Produced:
    return Produced(
        answer["id"],
        answer["cursor"],
        answer.get("count", 1),
        answer.get("number"),
        answer.get("repeated", False),
        answer.get("timer"),
        due_of(answer),
        answer.get("cancelled", False),
        answer.get("nodes"),
    )


async def find_key(cluster: Cluster, namespace: str, key: str | None) -> Produced | None:
    """Returns the result of the produce that had this key, if there was one.

    The leader checks the key before the version, so this request is a repeat or is refused.
    """
    if key is None:
        return None
    query = {"namespace": namespace, "expect": UNREACHABLE_VERSION}
    request = Request("POST", "/events", query, b'{"data":""}\n', JSON_LINES | key_header(key))
    try:
        return _produced_of(await cluster.call(request))
    except Conflict:
        return None


async def store_plain(
    queue: Queue, namespace: str, body: bytes, attributes: Attributes | None
) -> Produced:
    """Stores an event without further options, in a shared request if many are under way."""
    attempts = TaggedAttempts(queue.cluster, queue.cluster.timeout)
    parameters = attribute_parameters(attributes)
    line = _shared_line(namespace, body, attributes) if queue.is_crowded() else None
    if line and (produced := await queue.share(namespace, line)):
        return produced
    request = Request("POST", "/events", {"namespace": namespace, "attr": parameters}, body)
    try:
        queue.under_way.add(attempts)
        _, answer = await attempts.store(request)
    finally:
        queue.under_way.discard(attempts)
    return _reported(queue.cluster, namespace, answer)


def _shared_line(namespace: str, body: bytes, attributes: Attributes | None) -> bytes | None:
    if len(body) > EVENT_BYTES_MAX or not (isinstance(namespace, str) and namespace[:1] == "/"):
        return None
    try:
        return encode_line(namespace, body, attributes)
    except UnicodeEncodeError:  # JSON cannot carry it, so the node judges it in a URL
        return None


def _reported(cluster: Cluster, namespace: str, answer: dict[str, Any]) -> Produced:
    if answer.get("mixed"):
        cluster.warn_of_plain(namespace)
    elif "remark" in answer:
        log.info("%s: %s", namespace, answer["remark"])
    return _produced_of(answer)


async def store(
    cluster: Cluster,
    namespace: str,
    body: bytes,
    *,
    is_batch: bool = False,
    attributes: Attributes | None = None,
    parent: str | None = None,
    expect: Expect | None = None,
    key: str | None = None,
    local: bool = False,
    ttl: Duration | None = None,
    replicas: int | None = None,
    delay: Duration | None = None,
    at: datetime | None = None,
    subscription: str | None = None,
    is_optional: bool = False,
    token_wait: TokenWait = TokenWait.NONE,
    outwaits_429: bool = False,
) -> Produced:
    timer = timer_members(delay, at)
    if key is None and (expect is not None or timer):
        key = uuid.uuid4().hex  # otherwise a retry would conflict, or set a second timer
    headers = (JSON_LINES if is_batch else {}) | key_header(key)
    query = {
        "namespace": namespace,
        "attr": attribute_parameters(attributes),
        "parent": parent,
        "expect": None if expect is None else str(expect),
        "local": bool(local),
        "ttl": duration_text(ttl),
        "replicas": replicas,
        "subscription": subscription,
        **timer,
    }
    wait = REPLICAS_SECONDS if replicas else 0
    request = Request("POST", "/events", query, body, headers)
    manner = cluster, cluster.timeout, wait, is_optional, token_wait, outwaits_429
    if key is None or local:
        status, answer = await TaggedAttempts(*manner).store(request, key)
    else:
        status, answer = await Attempts(*manner).produce(request, key)
    produced = _reported(cluster, namespace, answer)
    if produced.cancelled:
        cluster.warn_of_cancelled(namespace, produced.timer)
    if status == 202:
        detail = f"the events are stored, but so far on {answer['nodes']} of {replicas} nodes"
        error = NotReplicated(detail, status)
        error.produced = produced
        raise error
    return produced
