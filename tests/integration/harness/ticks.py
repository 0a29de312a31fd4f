"""Counters that advance in ticks, as they do once a second while a member is out of contact."""

from harness.http_requests import post
from harness.weir_test import Server, expect_equal

TICK = 1 << 22
LEAD = 14 * TICK  # a node that has just started lets last ids raise its clock by 16 ticks
NO_MEMBER = 99


def counter_of(event_id: str) -> int:
    return int(event_id[:20])


def produce_at(node: Server, counter: int, namespace: str, *texts: str) -> list[str]:
    """Stores the events from that counter on, by means of an invented last id. Returns the ids."""
    last = f"{counter - 1}.{NO_MEMBER}@{node.status()['cluster']['uuid']}"
    body = "".join(f"{text}\n" for text in texts)
    post(node, f"/events{namespace}?split=lines", body, {"Weir-Last-Id": last})
    ids = [event["id"] for event in node.events("-n", namespace, "--last", str(len(texts)))]
    expect_equal(counter_of(ids[0]), counter, "the first counter")
    return ids


def produce_ahead(node: Server, namespace: str, *texts: str) -> list[str]:
    """Stores the events under ids that no node reaches by ticking in the next 13 s or so."""
    clock = counter_of(node.produce("/clock", "")[0])
    return produce_at(node, clock + LEAD, namespace, *texts)
