#!/usr/bin/env python3
"""The setting http_traceparent keeps that header as an attribute, and never fails a request."""

import json
from typing import Any

from harness.http_requests import ask, post
from harness.weir_test import Server, expect, expect_equal, main, test

TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
TRACED = {"traceparent": TRACE}
LINES = {**TRACED, "Content-Type": "application/x-ndjson"}


def start(folder: str) -> Server:
    return Server(folder, env={"WEIR_HTTP_TRACEPARENT": "true"})


def pairs(attributes: Any) -> list[tuple[str, str]]:
    return (
        list(attributes.items()) if isinstance(attributes, dict) else list(map(tuple, attributes))
    )


def traces(server: Server, name: str) -> list[list[str]]:
    """The values of the attribute in each event."""
    return [
        [value for key, value in pairs(event["attributes"] or []) if key == "traceparent"]
        for event in server.events("-n", name)
    ]


@test
def the_header_is_dropped_by_default(folder: str) -> None:
    server = Server(folder)
    post(server, "/events/a", b"1", TRACED)
    expect_equal(traces(server, "/a"), [[]])


@test
def each_event_gets_it_once_unless_it_has_its_own(folder: str) -> None:
    server = start(folder)
    [parent] = server.produce("/parent", "0")
    post(server, f"/events/a?parent={parent}&ttl=1h&attr=k=v", b"1", TRACED)
    post(server, "/events/a?header=traceparent", b"2", TRACED)
    post(server, "/events/a?split=lines&final=true", b"3\n4", TRACED)
    events = [
        {"data": 5, "attributes": {"k": "v"}},
        {"data": 6, "attributes": {"traceparent": "x"}},
    ]
    post(server, "/events/a", "\n".join(map(json.dumps, events)), LINES)
    expect_equal(traces(server, "/a"), [[TRACE]] * 5 + [["x"]])
    expect_equal(server.events("-n", "/a")[0]["parent"], parent)
    post(server, "/transactions", json.dumps({"namespace": "/t", "events": events}), TRACED)
    expect_equal(traces(server, "/t"), [[TRACE], ["x"]])
    post(server, "/events/timer?delay=1h", b"7", TRACED)
    expect(TRACE in ask(server, "GET", "/timers").body.decode(), "the timer lacks it")


@test
def a_malformed_header_is_ignored(folder: str) -> None:
    server = start(folder)
    later = "01" + TRACE[2:] + "-more"
    wrong = ["", TRACE[:-1], TRACE.upper(), TRACE + "-more", "ff" + TRACE[2:]]
    wrong += [TRACE[:3] + "0" * 32 + TRACE[35:], TRACE[:36] + "0" * 16 + TRACE[52:]]
    for value in (*wrong, later):
        post(server, "/events/a", b"1", {"traceparent": value})
    expect_equal(traces(server, "/a"), [[]] * len(wrong) + [[later]])


@test
def events_at_a_limit_go_without_it(folder: str) -> None:
    server = start(folder)

    def event(count: int) -> str:
        return json.dumps({"data": 1, "attributes": {f"k{n}": "v" for n in range(count)}})

    post(server, "/events/a", "\n".join(map(event, (60, 64))), LINES)
    expect_equal(traces(server, "/a"), [[TRACE], []])
    post(server, "/events/keyed", event(62), {**LINES, "Idempotency-Key": "k"})
    post(server, "/events/timer?delay=1h", event(61), LINES)
    post(server, "/events/b?split=lines", (b"x" * 240 + b"\n") * 65000, TRACED)


@test
def a_retry_may_have_another_header(folder: str) -> None:
    server = start(folder)
    for trace, is_repeated in ((TRACE, False), (TRACE.replace("b7", "c8"), True)):
        answer = post(server, "/events/a", b"1", {"traceparent": trace, "Idempotency-Key": "k"})
        expect_equal(answer.json()["repeated"], is_repeated)
    expect_equal(traces(server, "/a"), [[TRACE]])


if __name__ == "__main__":
    main()
