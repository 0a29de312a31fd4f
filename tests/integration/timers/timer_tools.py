"""What the tests of timers share."""

import json
import time
from datetime import datetime

from harness.http_requests import ask, post
from harness.weir_test import expect, wait_until

FAILED, USAGE, NOT_FOUND, NOT_STORED, CONFLICT = 1, 2, 5, 7, 10
JSON = ("--output", "json")
PAST = "2020-01-01T00:00:00Z"
SECONDS = 60


def seconds_of(timestamp):
    return datetime.fromisoformat(timestamp).timestamp()


def in_years(years):
    return f"@{int(time.time() + years * 365.25 * 86400)}"


def set_timer(node, name, data="x", query="delay=1h", headers=None):
    return post(node, f"/events{name}?{query}", data, headers).json()


def waiting(node, query="", headers=None):
    """All waiting timers, from as many pages as it takes."""
    timers, start = [], ""
    while True:
        page = ask(node, "GET", f"/timers?{query}{start}", headers=headers).json()
        timers += page["timers"]
        if page["next"] is None:
            return timers
        start = f"&from={page['next']}"


def cancel(node, timer, headers=None):
    return ask(node, "DELETE", f"/timers/{timer}", headers=headers).json()["cancelled"]


def transact(node, parts, status=201, headers=None):
    return post(node, "/transactions", json.dumps(parts), headers, status).json()


def await_events(node, pattern, count, **how):
    """Returns the events of the pattern, once there are at least so many."""

    def read():
        return node.weir("consume", "-n", pattern, *JSON, **how).json_lines()

    wait_until(lambda: len(read()) >= count, f"{count} events in {pattern}", SECONDS)
    return read()


def expect_words(text, *words):
    expect(all(word in text for word in words), f"{words} are not all said", text)
