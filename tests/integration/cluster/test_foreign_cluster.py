#!/usr/bin/env python3
"""A request can name its cluster, and the packages never use a node of another cluster."""

import os
import uuid

from harness.cluster import free_base, secret_env
from harness.http_requests import ask, post
from harness.package_client import Client, scenario, texts
from harness.weir_test import SERVER, Server, expect, expect_equal, main, run_weir, test, wait_until

HEADER = "If-Weir-Cluster"


def start_node(folder, name, port=None):
    node = Server(os.path.join(folder, name), start=False)
    os.mkdir(node.folder)
    node.port = port or node.port
    return node.start()


def uuid_of(node):
    return ask(node, "GET", "/status").json()["cluster"]["uuid"]


@test
def a_node_refuses_a_request_for_another_cluster_before_anything_else(folder):
    origin = "https://shop.example"
    node = Server(folder, env={"WEIR_HTTP_ORIGINS": origin})
    expect_equal(ask(node, "GET", "/livez").headers["weir-cluster"], "none", "an empty node")
    own, other = {HEADER: uuid_of(node)}, {HEADER: str(uuid.uuid4())}
    expect_equal(post(node, "/events/a", "1", own).headers["weir-cluster"], own[HEADER])
    for method, target in (("POST", "/events/a"), ("GET", "/events/a"), ("GET", "/readyz")):
        refusal = ask(node, method, target, None, other | {"Origin": origin}, 421)
        expect_equal(refusal.json()["type"], "urn:weir:wrong_cluster")
        expect_equal(refusal.headers["access-control-allow-origin"], origin, "CORS")
    post(node, "/events/a", "2", other | {"Authorization": "Bearer unknown"}, 421)
    for malformed in ("", "none", "prod", str(uuid.UUID(int=0))):
        post(node, "/events/a", "2", {HEADER: malformed}, 400)
    expect_equal(texts(node, "/a"), ["1"])


@test
def a_node_without_a_cluster_asks_to_try_again(folder):
    peer = f"127.0.0.1:{free_base()}"
    node = Server(folder, "--peer-addr", peer, env=secret_env(folder))
    refusal = ask(node, "GET", "/events", None, {HEADER: str(uuid.uuid4())}, 503)
    expect_equal(refusal.json()["type"], "urn:weir:not_member")
    expect_equal(refusal.headers["weir-cluster"], "none")


@scenario
def goes_on_to_its_next_address(folder, package):
    """A foreign node takes the first address, and the own node moves to the second."""
    own = start_node(folder, "own")
    second = Server(folder, start=False)
    client = Client(package, own, second)
    client.ask("produce", namespace="/a", data="1")
    own.stop()
    foreign = start_node(folder, "foreign", own.port)
    foreign.produce("/a", "foreign")
    stranger = Client(package, foreign, cluster=str(uuid.uuid4()))
    refusal = stranger.fails("Unavailable", "consume", patterns=["/a"])
    expect(uuid_of(foreign) in refusal["detail"], "the error does not name the cluster", refusal)
    own.port = second.port
    own.start()
    client.ask("produce", namespace="/a", data="2")
    given = Client(package, foreign, own, cluster=uuid_of(own))
    read = given.send("consume", patterns=["/a"]).items()
    expect_equal([event["text"] for event in read], ["1", "2"], "the events that were read")
    expect_equal(texts(foreign, "/a"), ["foreign"], "the events of the foreign cluster")


@scenario
def a_token_without_monitor_learns_the_cluster(folder, package):
    own = start_node(folder, "own")
    token = own.weir("access", "add", "app", "--produce", "/a").lines[0]
    client = Client(package, own, token=token)
    client.ask("produce", namespace="/a", data="1")
    own.stop()
    start_node(folder, "foreign", own.port).produce("/a", "foreign")
    client.fails("Unavailable", "produce", namespace="/a", data="2")


@scenario
def a_follower_does_not_read_from_a_foreign_node(folder, package):
    own = start_node(folder, "own")
    foreign = start_node(folder, "foreign")
    own.produce("/a", "1")
    foreign.produce("/a", "foreign")
    client = Client(package, own, foreign).send("consume", patterns=["/a"], follow=True)
    expect_equal(client.take("item")["text"], "1")
    own.restart()
    own.produce("/a", "2")
    expect_equal(client.take("item")["text"], "2")


@scenario
def a_running_processor_ends_after_a_restore(folder, package):
    copy = {"position": "/position", "patterns": ["/in"], "into": "/out"}
    own = start_node(folder, "own")
    own.produce("/in", "1")
    running = Client(package, own).send("process", **copy)
    wait_until(lambda: texts(own, "/out"), "the result")
    backup = os.path.join(folder, "backup")
    own.weir("backup", backup, seconds=60)
    own.stop()
    restored = Server(os.path.join(folder, "restored"), start=False)
    os.mkdir(restored.folder)
    path = {"PATH": os.path.dirname(SERVER) + ":" + os.environ["PATH"]}
    run_weir("restore", backup, "--data-dir", restored.data, env=path, seconds=60)
    restored.port = own.port
    restored.start()
    expect_equal(running.take("error"), "Unavailable", "the error of a running processor")
    Client(package, restored).ask("process", **copy, idle=0)
    expect_equal(texts(restored, "/out"), ["1"], "the results after its restart")


main()
