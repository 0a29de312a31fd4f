"""Stores events."""

import re
import uuid

from ._cluster import Attempts, Cluster, log
from ._errors import NotReplicated
from ._events import Attributes, Duration, Expect, Produced, attribute_parameters, duration_text
from ._http import Request, header_value

REPLICAS_SECONDS = 5.0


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
    ttl: Duration | None = None,
    replicas: int | None = None,
) -> Produced:
    if key is None and expect is not None:
        key = uuid.uuid4().hex  # otherwise a retry would conflict with its own events
    headers = {"Content-Type": "application/x-ndjson"} if is_batch else {}
    if key is not None:
        escaped = re.sub(r'["\\]', r"\\\g<0>", header_value("key", key))
        headers["Idempotency-Key"] = f'"{escaped}"'
    query = {
        "namespace": namespace,
        "attr": attribute_parameters(attributes),
        "parent": parent,
        "expect": None if expect is None else str(expect),
        "ttl": duration_text(ttl),
        "replicas": replicas,
    }
    attempts = Attempts(cluster, cluster.timeout, REPLICAS_SECONDS if replicas else 0)
    status, answer = await attempts.produce(Request("POST", "/events", query, body, headers), key)
    if "remark" in answer:
        log.info("%s: %s", namespace, answer["remark"])
    produced = Produced(
        answer["id"],
        answer["cursor"],
        answer.get("count", 1),
        answer.get("number"),
        answer.get("repeated", False),
    )
    if status == 202:
        detail = f"the events are stored, but so far on {answer['nodes']} of {replicas} nodes"
        error = NotReplicated(detail, status)
        error.produced = produced
        raise error
    return produced
