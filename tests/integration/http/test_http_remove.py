#!/usr/bin/env python3
"""DELETE removes what it names, for administrators only, with parked copies, on every member."""

import os
import socket
from http.client import HTTPConnection

from harness.cluster import Cluster
from harness.http_requests import Answer, ask
from harness.weir_test import SLOWNESS, Server, expect, expect_equal, main, test, wait_until

PARKED = "/$weir/parked/s"


def delete(server, target, status=200, headers=None):
    """Sends DELETE as the administrator, through the node's socket, and returns the JSON."""
    connection = HTTPConnection("localhost")
    connection.sock = socket.socket(socket.AF_UNIX)
    try:
        connection.sock.settimeout(20 * SLOWNESS)
        connection.sock.connect(os.path.join(server.data, "socket"))
        connection.request("DELETE", target, headers=headers or {})
        answer = Answer(connection.getresponse())
    finally:
        connection.close()
    expect(answer.status == status, f"DELETE {target}: expected {status}", answer)
    return answer.json()


def data(server, *options):
    return [event["data"] for event in server.events(*options)]


def park(server, name, subscription="s"):
    """Parks every event of the namespace."""
    options = ("--subscription", subscription, "-n", name, "--attempts", "1")
    count = len(data(server, "-n", name))
    worker = server.weir_start("exec", *options, "--", "false")
    parked = f"/$weir/parked/{subscription}"
    wait_until(lambda: len(data(server, "-n", parked)) == count, "parked events")
    worker.kill()


@test
def only_the_named_events_go(folder):
    server = Server(folder)
    ids = server.produce("/users/42", "a", "b", "c", "d")
    server.produce("/users/42/photos", "kept")
    expect_equal(delete(server, "/events/users/42?dry-run")["events"], 4, "events of the dry run")
    expect_equal(delete(server, f"/event/{ids[2]}")["events"], 1, "events removed by id")
    expect_equal(data(server), ["a", "b", "d", "kept"])
    ask(server, "GET", f"/event/{ids[2]}", status=404)
    delete(server, f"/event/{ids[2]}", 404)
    expect_equal(delete(server, "/events/users/42?before=2020-01-01")["events"], 0, "old events")
    expect_equal(delete(server, f"/events/users/42?before={ids[1]}")["events"], 1, "events before")
    expect_equal(data(server), ["b", "d", "kept"])
    answer = delete(server, "/events?namespace=/users/42&now")
    expect_equal((answer["events"], answer["at_least"], answer["unreached"]), (2, False, []))
    server.produce("/users/42", "new")
    server.kill()
    server.start()
    expect_equal(data(server), ["kept", "new"])


@test
def unclear_or_unauthorised_requests_remove_nothing(folder):
    server = Server(folder)
    server.produce("/a", "x")
    ask(server, "DELETE", "/events/a", status=401)
    for target in ("/events", "/events/", "/events/*", "/events/a?before=soon", "/events/a?all"):
        delete(server, target, 400)
    delete(server, "/events/$weir/members", 400)
    server.weir("subscriptions", "create", "s", "-n", "/a")
    creation = server.events("-n", "/$weir/subscriptions/s")[0]["id"]
    delete(server, f"/event/{creation}", 400)
    delete(server, "/events/a", 501, {"If-Match": '"1"'})
    expect_equal(data(server), ["x"])


@test
def parked_copies_go_with_their_originals(folder):
    server = Server(folder)
    first = server.produce("/jobs/1", "one", "two")[0]
    server.produce("/jobs/2", "three")
    park(server, "/jobs/*")
    delete(server, f"/event/{first}")
    expect_equal(sorted(data(server, "-n", PARKED)), ["three", "two"])
    delete(server, "/events/jobs/1")
    expect_equal(data(server, "-n", PARKED), ["three"])


@test
def a_copy_that_was_parked_again_goes_too(folder):
    server = Server(folder)
    server.produce("/jobs/1", "one")
    server.produce("/jobs/2", "two")
    park(server, "/jobs/*")
    park(server, PARKED, "again")
    delete(server, "/events/jobs/1")
    expect_equal(data(server, "-n", "/$weir/parked/*"), ["two", "two"])


@test
def a_member_that_was_away_is_named_and_follows(folder):
    with Cluster(folder, 3) as cluster:
        for number in (1, 2, 3):
            cluster[number].produce("/a", f"from {number}")
        cluster[1].produce("/b", "kept")
        cluster.wait_equal()
        cluster[3].stop()
        expect_equal(delete(cluster[1], "/events/a")["unreached"], [3], "members not reached")
        expect_equal(data(cluster[2]), ["kept"])
        cluster[3].start()
        cluster.wait_equal()
        expect_equal(data(cluster[3]), ["kept"])


if __name__ == "__main__":
    main()
