#!/usr/bin/env python3
"""HTTP: a POST with ?reply waits for the reply to its event."""

from http.client import HTTPConnection

from harness.cluster import secret_env
from harness.http_requests import Answer, post, refused
from harness.weir_test import SLOWNESS, Server, expect, expect_equal, main, test, wait_until

UPPER = ("--", "tr", "a-z", "A-Z")


def send(server, target, body, headers=None):
    """Sends a request, and returns its connection once the event is stored."""
    connection = HTTPConnection("127.0.0.1", server.port, timeout=20 * SLOWNESS)
    before = len(server.events("-n", "/in"))
    connection.request("POST", target, body, headers or {})
    stored = wait_until(lambda: server.events("-n", "/in")[before:], "the request")
    return connection, stored[0]["id"]


@test
def the_answer_is_the_data_of_the_reply(folder):
    server = Server(folder)
    options = ("-n", "/in", "--reply", "--reply-type", "text/html")
    server.weir_start("exec", "--subscription", "s", *options, *UPPER)
    connection = HTTPConnection("127.0.0.1", server.port, timeout=30 * SLOWNESS)
    for body in (b"hello", b"", b"a\0\xff" * 300_000):  # all over one connection
        connection.request("POST", "/events/in?reply&timeout=20s", body)
        answer = Answer(connection.getresponse())
        expect(answer.status == 200 and answer.body == body.upper(), "wrong answer", answer)
        (reply,) = server.events("--parent", answer.headers["weir-parent"])
        expect_equal(answer.headers["weir-id"], reply["id"])
        expect_equal(answer.headers["content-type"], "text/html")
        expect_equal(answer.headers["content-security-policy"], "sandbox")
    connection.request("POST", "/events/other", b"plain")
    answer = Answer(connection.getresponse())
    expect(answer.status == 201 and "weir-parent" not in answer.headers, "wrong answer", answer)


@test
def only_a_child_in_the_named_namespace_counts(folder):
    server = Server(folder)
    connection, request = send(server, "/events/in?reply=/out&timeout=1m", b"a")
    server.produce("/out", "no parent")
    server.produce("/in/reply", "elsewhere", options=("-P", request))
    server.produce("/out", "first", "second", options=("-P", request))
    expect_equal(Answer(connection.getresponse()).body, b"first")


@test
def an_error_reply_is_502(folder):
    server = Server(folder)
    connection, request = send(server, "/events/in?reply&timeout=1m", b"a")
    error = "a b\r\nX:" + "é" * 200
    server.produce("/in/reply", "details", options=("-P", request, "--attr", f"error={error}"))
    answer = Answer(connection.getresponse())
    expect_equal((answer.status, answer.body), (502, b"details"))
    expect_equal(answer.headers["weir-error"], "a%20b%0D%0AX:" + "%C3%A9" * 124)


@test
def no_reply_is_504_and_a_repeat_finds_a_late_one(folder):
    server = Server(folder)
    key = {"Idempotency-Key": "k"}
    post(server, "/events/other", headers=key)  # the node now has a leader
    problem = post(server, "/events/in?reply&timeout=500ms", b"a", key, 504).json()
    expect_equal(problem["type"], "urn:weir:no_reply")
    expect("parked the request" in problem["detail"], "parking is not named", problem)
    server.weir("rm", server.produce("/in/reply", "removed")[0], "--yes")
    server.produce("/in/reply", "late", options=("-P", problem["id"]))
    expect_equal(post(server, "/events/in?reply", b"a", key, 200).body, b"late")
    expect_equal([event["id"] for event in server.events("-n", "/in")], [problem["id"]])


@test
def a_repeat_with_a_tag_gets_the_reply_to_the_original(folder):
    server = Server(folder)

    def tag(attempt):
        return {"Weir-Tag": f"{'7' * 32}.1.{attempt}"}

    gone, request = send(server, "/events/in?reply&timeout=1m", b"a", tag(1))
    gone.close()
    problem = post(server, "/events/in?reply&timeout=100ms&repeat=5", b"a", tag(2), 504).json()
    expect_equal(problem["id"], request)
    server.produce("/in/reply", "late", options=("-P", request))
    expect_equal(post(server, "/events/in?reply&repeat=5", b"a", tag(3), 200).body, b"late")
    expect_equal([event["id"] for event in server.events("-n", "/in")], [request])


@test
def a_stopping_node_says_that_the_request_is_stored(folder):
    server = Server(folder)
    gone, _ = send(server, "/events/in?reply&timeout=1h", b"a")
    gone.close()
    wait_until(lambda: server.status()["subscriptions"] == 0, "the end of the wait")
    connection, request = send(server, "/events/in?reply&timeout=1h", b"b")
    server.stop()
    answer = Answer(connection.getresponse())
    expect_equal((answer.status, answer.json()["id"]), (504, request))


@test
def a_refused_request_is_not_stored(folder):
    server = Server(folder, env=secret_env(folder))
    for target in (
        "/events/in?reply=true",
        "/events/in?reply=/a%00",
        "/events/in?reply&reply",
        "/events/in?reply&split=lines",
        "/events/in?reply&replicas=1",
        "/events/" + "a" * 1020 + "?reply",
    ):
        expect("reply" in refused(server, target, b"a"), "the parameter is not named", target)
    post(server, "/events/in?reply&expect=3", status=412)
    token = server.weir("access", "add", "t", "--produce", "/in", "--consume", "/in").stdout
    server.weir("access", "on")
    headers = {"Authorization": f"Bearer {token.strip()}"}
    expect("/in/reply" in refused(server, "/events/in?reply", b"a", headers, 403), "no cause")
    expect_equal(server.weir("consume", env={"WEIR_TOKEN": token.strip()}).stdout, "")


if __name__ == "__main__":
    main()
