"""Whole HTTP requests whose status is checked."""

import json
from http.client import HTTPConnection

from harness.weir_test import SLOWNESS, expect, expect_equal

LINES = {"Content-Type": "application/x-ndjson"}


class Answer:
    """A whole answer to one request."""

    def __init__(self, response):
        self.status = response.status
        self.headers = {key.lower(): value for key, value in response.getheaders()}
        self.body = response.read()

    def json(self):
        return json.loads(self.body)

    def __repr__(self):
        return f"{self.status} {self.headers} {self.body[:1000]!r}"


def ask(server, method, target, body=None, headers=None, status=200, seconds=20):
    """One request on a connection of its own; Failure unless it has that status (None: any)."""
    connection = HTTPConnection("127.0.0.1", server.port, timeout=seconds * SLOWNESS)
    try:
        connection.request(method, target, body, headers or {})
        answer = Answer(connection.getresponse())
    finally:
        connection.close()
    if status is None:
        return answer
    expect(answer.status == status, f"{method} {target[:200]}: expected {status}", answer)
    if status >= 400:
        expect_equal(answer.headers["content-type"], "application/problem+json", "type of an error")
        expect_equal(answer.json()["status"], status, "status in the body")
    return answer


def post(server, target, body=b"", headers=None, status=201):
    return ask(server, "POST", target, body, headers, status)


def refused(server, target, body=b"", headers=None, status=400):
    """The sentence."""
    return post(server, target, body, headers, status).json()["detail"]
