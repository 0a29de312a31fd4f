"""Concurrent callers of one client, with the command `produce_many` of package_client.py."""

from harness.package_client import Client
from harness.weir_test import Server, expect, expect_equal

Callers = list[list[dict]]


def callers_of(count: int, events: int) -> Callers:
    return [
        [{"namespace": f"/many/{caller}", "data": f"{caller}.{n}"} for n in range(events)]
        for caller in range(count)
    ]


def start(client: Client, callers: Callers) -> None:
    client.send("produce_many", callers=callers).take("item")


def outcomes(client: Client, callers: Callers) -> list[tuple[dict, dict]]:
    """Returns each event of `produce_many` with its result."""
    results = zip(callers, client.take("ok"), strict=True)
    return [pair for events, each in results for pair in zip(events, each, strict=True)]


def expect_stored(node: Server, pairs: list[tuple[dict, dict]]) -> None:
    """Each success is stored under its id, in its caller's order. No refusal is, nothing twice."""
    stored = {event["id"]: event["data"] for event in node.events("-n", "/many/*")}
    expect_equal(len(set(stored.values())), len(stored), "the number of different events")
    last: dict[str, str] = {}
    for event, result in pairs:
        if "id" in result:
            expect_equal(stored.get(result["id"]), event["data"], f"the event of {result}")
            expect(result["id"] > last.get(event["namespace"], ""), "a wrong order", event)
            last[event["namespace"]] = result["id"]
        elif result.get("error", "UnknownOutcome") != "UnknownOutcome":
            expect(event["data"] not in stored.values(), "a refused event is stored", event, result)


def failures(pairs: list[tuple[dict, dict]]) -> list[dict]:
    return [result for _, result in pairs if "id" not in result]
