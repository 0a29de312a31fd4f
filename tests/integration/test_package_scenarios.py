#!/usr/bin/env python3
"""The same scenarios for the packages in clients/, while nodes die and answers are cut off."""

import functools
import hashlib
import json
import os
import pathlib
import random

from answer_cutter import AnswerCutter
from cluster import Cluster
from linked_blobs import LINKED_LAYOUTS, expect_one_start, parts_of_a_link, store_layout
from package_client import PACKAGES, Client, numbers, remove, scenario, texts
from weir_test import SLOWNESS, Server, expect, expect_equal, main, test, test_seed, wait_until

MEBIBYTE = 1024 * 1024


def subscribe(node, name, *options):
    node.weir("subscriptions", "create", name, "-n", f"/{name}", *options)


def blob_file(folder, size):
    seed = test_seed(33)
    print(f"# seed {seed}")
    content = random.Random(seed).randbytes(size)
    path = pathlib.Path(folder, f"blob-{size}")
    path.write_bytes(content)
    return str(path), content, "sha256-" + hashlib.sha256(content).hexdigest()


def expect_blob(client, folder, name, content):
    path = os.path.join(folder, "fetched")
    client.ask("get_blob", hash=name, path=path)
    expect(pathlib.Path(path).read_bytes() == content, "the blob has other bytes")


@test
def nothing_is_lost_or_doubled_while_each_node_is_killed(folder):
    """All packages run at once, so that they share the elections."""
    count = 90
    with Cluster(folder, 3) as cluster:
        nodes = list(cluster.nodes.values())
        runs = {}
        for package in PACKAGES:
            subscribe(nodes[0], package, "--ack-wait", "2s", "--attempts", "0")
            producer, follower, worker, *counters = (Client(package, *nodes) for _ in range(5))
            follower.send("consume", patterns=[f"/{package}"], follow=True)
            runs[package] = producer, follower, worker, counters
        cluster.wait_equal()
        for package, (_, _, worker, _) in runs.items():
            worker.send("work", subscription=package, batch=5, reply=True)

        share = count // len(nodes)
        for round, victim in enumerate(nodes):
            for package, (producer, _, _, counters) in runs.items():
                for text in numbers(count)[round * share :][:share]:
                    producer.send("produce", namespace=f"/{package}", data=text, key=text)
                for counter in counters * 5:
                    counter.send("increment", namespace=f"/counters/{package}")
            producer.take("ok")
            victim.kill()
            for each, _, _, counters in runs.values():
                for client in [each] * (share - (each is producer)) + counters * 5:
                    client.take("ok")
            victim.start()
            cluster.wait_ready()

        for package in runs:
            replies = functools.partial(texts, nodes[0], f"/{package}/reply")
            wait_until(lambda: len(set(replies())) == count, f"all replies of {package}", 45)
            expect_equal(sorted(replies(), key=int), numbers(count), f"replies of {package}")
        cluster.wait_equal()
        for package, (producer, follower, _, _) in runs.items():
            expect_equal(texts(nodes[0], f"/{package}"), numbers(count), f"events of {package}")
            expect_equal(texts(nodes[0], f"/counters/{package}"), numbers(30), f"{package} counts")
            producer.ask("produce", namespace=f"/{package}", data="end", key="end")
            followed = [follower.take("item")["text"] for _ in range(count + 1)]
            expect_equal(followed, [*numbers(count), "end"], f"events that {package} followed")


@scenario
def repeats_a_produce_with_a_lost_answer_only_if_that_is_safe(folder, package):
    node = Server(folder)
    with AnswerCutter(node, 0) as cutter:
        keyed = Client(package, cutter, node).ask("produce", namespace="/a", data="key", key="k")
        expect(keyed["repeated"], "the first attempt was not stored", keyed)
        numbered = Client(package, cutter, node).ask("produce", namespace="/b", data="v", expect=0)
        expect_equal(numbered["number"], 1, "number")
        client = Client(package, cutter, node)
        client.fails("UnknownOutcome", "produce_batch", namespace="/a", data=["plain", {"b": 1}])
        client = Client(package, cutter, timeout=1)
        client.fails("UnknownOutcome", "produce", namespace="/a", data="never answered", key="n")
    expect_equal(sorted(texts(node, "/*")), ["key", "never answered", "plain", "v", '{"b":1}'])


@scenario
def sends_a_plain_produce_to_another_node_if_the_first_is_down(folder, package):
    with Cluster(folder, 2) as cluster:
        client = Client(package, cluster[1], cluster[2])
        client.ask("produce", namespace="/a", data="first")
        cluster[1].kill()
        wait_until(cluster[2].may_produce, "the second node")
        client.ask("produce", namespace="/b", data="second")
        expect_equal(texts(cluster[2], "/b"), ["second"])
        cluster[2].kill()
        client = Client(package, cluster[1], cluster[2], timeout=0.3)
        client.fails("Unavailable", "produce", namespace="/a", data="third")
        client.fails("Unavailable", "consume", patterns=["/a"])


@scenario
def resumes_reads_that_are_cut_off_or_stall(folder, package):
    node = Server(folder)
    node.produce_lines("/a", numbers(200))
    with AnswerCutter(node, 9000) as cutter, AnswerCutter(node, 9000, stalls=True) as staller:
        client = Client(package, cutter)
        for options, expected in (
            ({}, numbers(200)),
            ({"last": 120}, numbers(200)[80:]),
            ({"limit": 150, "follow": True}, numbers(150)),
        ):
            events = client.send("consume", patterns=["/a"], **options).items()
            expect_equal([event["text"] for event in events], expected, f"events with {options}")
        rest = client.send("consume", patterns=["/a"], start=events[-1]["cursor"]).items()
        expect_equal([event["text"] for event in rest], numbers(200)[150:])
        expect(cutter.cuts >= 6, "too few answers were cut off", cutter.cuts)

        client = Client(package, staller, node, timeout=3 * SLOWNESS)
        events = client.send("consume", patterns=["/a"]).items()
        expect_equal(([event["text"] for event in events], staller.cuts), (numbers(200), 1))


@scenario
def follows_the_latest_events_through_cuts_and_a_stall(folder, package):
    node = Server(folder)
    lines = [{"namespace": f"/a/{n}", "data": age} for age in ("old", "new") for n in range(100)]
    node.weir("produce", "--json", "-", stdin="".join(json.dumps(line) + "\n" for line in lines))
    with AnswerCutter(node, 9000) as cutter, AnswerCutter(node, 5000, stalls=True) as staller:
        client = Client(package, staller, cutter, timeout=2 * SLOWNESS)
        client.send("consume", patterns=["/a/*"], latest=True, follow=True, limit=101)
        events = [client.take("item") for _ in range(100)]
        node.produce("/a/0", "newer")
        view = [(event["namespace"], event["text"]) for event in events + client.items()]
        expect_equal(view, [(f"/a/{n}", "new") for n in range(100)] + [("/a/0", "newer")])
        expect(staller.cuts and cutter.cuts, "no answer was cut off")


@scenario
def reports_removed_events(folder, package):
    node = Server(folder)
    ids = node.produce("/a", "1", "2", "3")
    client = Client(package, node)
    cursor = client.send("consume", patterns=["/a"], limit=1).items()[0]["cursor"]
    remove(node, ids[1])
    detail = client.fails("Gone", "consume", patterns=["/a"], start=cursor)["detail"]
    expect("on_gone" in detail or "onGone" in detail, "the package's option is not named", detail)
    items = client.send("consume", patterns=["/a"], start=cursor, gone=True).items()
    expect_equal([item.get("text", "gone") for item in items], ["gone", "3"])


@scenario
def keeps_a_job_for_longer_than_its_lease(folder, package):
    node = Server(folder)
    subscribe(node, "slow", "--ack-wait", f"{SLOWNESS}s")
    node.produce("/slow", "job")
    holder = Client(package, node).send("work", subscription="slow", hold=True, idle=0.1)
    expect_equal(holder.take("item")["attempt"], 1, "attempt")
    rival = Client(package, node).send("work", subscription="slow", idle=2 * SLOWNESS)
    expect_equal(rival.items(), [], "jobs of the second worker")
    expect_equal(holder.send("go on").items(), [], "further jobs")
    shown = json.loads(node.weir("subscriptions", "show", "slow", "--output", "json").stdout)
    expect_equal((shown["acknowledged"], shown["redelivered"]), (1, 0), "acknowledged, repeated")


@scenario
def gets_the_jobs_of_a_lost_answer_again(folder, package):
    node = Server(folder)
    subscribe(node, "mail", "--ack-wait", "5m")
    node.produce("/mail", "1", "2")
    with AnswerCutter(node, 400) as cutter:
        jobs = Client(package, cutter, node).send("work", subscription="mail", idle=0.5).items()
    expect_equal([(job["text"], job["attempt"]) for job in jobs], [("1", 1), ("2", 1)])


@scenario
def gets_a_reply_although_the_node_restarts(folder, package):
    node = Server(folder)
    subscribe(node, "upper")
    caller = Client(package, node)
    caller.fails("NoReply", "request", namespace="/nobody", data="hello", timeout=0.2)
    caller.send("request", namespace="/upper", data="hello", timeout=40)
    wait_until(lambda: texts(node, "/upper"), "the request")
    node.kill()
    node.start()
    Client(package, node).send("work", subscription="upper", reply=True)
    expect_equal(caller.take("ok"), "HELLO", "reply")
    caller.fails("ErrorReply", "request", namespace="/upper", data="fail", timeout=40)
    for request, reply in zip(node.events("-n", "/upper"), node.events("-n", "/upper/reply")):
        expect_equal((reply["parent"], reply["attributes"]["correlation"]), (request["id"],) * 2)


@scenario
def stores_a_blob_once_and_repairs_it(folder, package):
    node = Server(folder)
    path, content, name = blob_file(folder, 3 * MEBIBYTE + 5)
    client, rival = Client(package, node), Client(package, node)
    fetched = os.path.join(folder, "fetched")
    client.fails("NotFound", "get_blob", hash=name, path=fetched)
    for each in (client, rival):
        each.send("put_blob", path=path)
    expect_equal((client.take("ok"), rival.take("ok")), (name, name), "names")
    parts = node.events("-n", f"/blobs/{name}")
    expect_equal(len(parts), 4, "parts")
    with AnswerCutter(node, 3 * MEBIBYTE // 2) as cutter:
        expect_blob(Client(package, cutter, node), folder, name, content)

    remove(node, parts[1]["id"])
    client.fails("BadBlob", "get_blob", hash=name, path=fetched)
    client.ask("put_blob", path=path)
    expect_blob(client, folder, name, content)

    path, content, name = blob_file(folder, 0)
    expect_equal(client.ask("put_blob", path=path), name, "name of the empty blob")
    expect_blob(client, folder, name, content)


@scenario
def renews_a_blob_under_a_policy(folder, package):
    node = Server(folder)
    path, content, name = blob_file(folder, MEBIBYTE + 5)
    rights = ("--produce", "/blobs/**", "--consume", "/blobs/**")
    client = Client(package, node, token=node.weir("access", "add", "few", *rights).lines[0])
    node.weir("blob", "put", path, "--content-type", "video/mp4")
    for pattern, count in (("/logs/**", 2), ("/blobs/**", 4)):
        node.weir("retention", "set", pattern, "--age", "1h", "--yes")
        client.ask("put_blob", path=path)
        parts = node.events("-n", f"/blobs/{name}")
        expect_equal(len(parts), count, f"parts under a policy of {pattern}")
    expect_equal(parts[2]["attributes"]["content-type"], "video/mp4")
    begun = [f"--attr={each}" for each in (f"size={len(content)}", "offset=0", "start=5")]
    node.produce(f"/blobs/{name}", "x", options=("--expect", "4", *begun))
    for part in parts[:2]:
        remove(node, part["id"])
        expect_blob(client, folder, name, content)


@scenario
def reads_and_puts_blobs_among_the_parts_of_a_link(folder, package):
    node = Server(folder)
    client = Client(package, node)
    for layout in LINKED_LAYOUTS:
        content = store_layout(node, layout)
        expect_blob(client, folder, "sha256-" + hashlib.sha256(content).hexdigest(), content)
    path, content, name = blob_file(folder, 4 * MEBIBYTE)
    with parts_of_a_link(node, content):
        client.ask("put_blob", path=path)
    expect_one_start(node, content)
    expect_blob(client, folder, name, content)


@scenario
def continues_an_upload_only_if_its_parts_are_right(folder, package):
    node = Server(folder)
    client = Client(package, node)
    for text, expected in (("abcdef", ["abc", "def"]), ("uvwxyz", ["abc", "uvwxyz"])):
        path = pathlib.Path(folder, text)
        path.write_text(text)
        name = "sha256-" + hashlib.sha256(text.encode()).hexdigest()
        layout = {"size": "6", "offset": "0", "start": "1"}
        client.ask("produce", namespace=f"/blobs/{name}", data="abc", expect=0, attributes=layout)
        client.fails("BadBlob", "get_blob", hash=name, path=os.path.join(folder, "fetched"))
        client.ask("put_blob", path=str(path))
        expect_equal(texts(node, f"/blobs/{name}"), expected, "parts")
        expect_blob(client, folder, name, text.encode())


@scenario
def shares_blobs_and_replies_with_the_command_line(folder, package):
    node = Server(folder)
    client = Client(package, node)
    path, content, name = blob_file(folder, MEBIBYTE + 1)
    client.ask("put_blob", path=path)
    expect(node.weir("blob", "get", name, binary=True).stdout == content, "blob get differs")
    path, content, name = blob_file(folder, MEBIBYTE + 2)
    node.weir("blob", "put", path)
    expect_blob(client, folder, name, content)

    for subscription in ("shell", "package"):
        subscribe(node, subscription)
    node.weir_start("exec", "--subscription", "shell", "--reply", "--", "tr", "a-z", "A-Z")
    expect_equal(client.ask("request", namespace="/shell", data="hello", timeout=20), "HELLO")
    client.send("work", subscription="package", reply=True)
    request = ("request", "-n", "/package", "--timeout", "15s", "-d")
    expect_equal(node.weir(*request, "hello").stdout, "HELLO")
    node.weir(*request, "fail", status=1)


@scenario
def update_returns_the_first_result_of_its_key(folder, package):
    node = Server(folder)
    client = Client(package, node)
    opened = client.ask("produce", namespace="/a", data="100", expect=0)["id"]
    asked = {"namespace": "/a", "amount": 70}
    repeated = {"number": 2, "repeated": True}
    expect_equal(client.ask("withdraw", **asked, key="w1"), {"number": 2, "repeated": False})
    expect_equal(client.ask("withdraw", **asked, key="w1"), repeated, "a repeat without events")
    expect_equal(client.ask("withdraw", **asked, key="w1", raises=True), repeated, "one that fails")
    with AnswerCutter(node, 1000) as cutter:
        expect_equal(Client(package, cutter, node).ask("withdraw", **asked, key="w2"), None)
    client.fails("WeirError", "withdraw", **asked, key="w2", raises=True)
    expect_equal(texts(node, "/a"), ["100", "-70"], "events")
    remove(node, opened)
    expect_equal(client.ask("withdraw", **asked, key="w1"), repeated, "a repeat after a removal")
    client.fails("Gone", "withdraw", **asked, key="w2")


@scenario
def replies_and_gets_blobs_at_a_node_that_is_cut_off(folder, package):
    with Cluster(folder, 2) as cluster:
        node = cluster[1]
        path, content, name = blob_file(folder, MEBIBYTE + 1)
        node.weir("blob", "put", path)
        subscribe(node, "upper")
        cluster[2].kill()
        client = Client(package, node, timeout=20 * SLOWNESS)
        expect_blob(client, folder, name, content)
        client.send("work", subscription="upper", reply=True, once=False)
        expect_equal(node.weir("request", "-n", "/upper", "--timeout=15s", "-d", "a").stdout, "A")


@scenario
def makes_a_pattern_of_a_name(folder, package):
    node = Server(folder)
    client = Client(package, node)
    names = ["/users/a1", "/users/a[1]", "/users/*", "/users/a?", "/users/a\\1", "/users/{a}"]
    for name in names:
        client.ask("produce", namespace=name, data="x")
    for name in names:
        events = client.send("consume", patterns=[client.ask("pattern_of", namespace=name)]).items()
        expect_equal([event["namespace"] for event in events], [name], "namespaces")


@scenario
def has_typed_errors(folder, package):
    node = Server(folder)
    client = Client(package, node)
    client.ask("produce", namespace="/a", data="1", expect=0)
    client.fails("VersionConflict", "produce", namespace="/a", data="1", expect=0)
    client.fails("BadRequest", "consume", patterns=["/a/**b"])
    client.fails("NotFound", "work", subscription="missing")
    token = node.weir("access", "add", "shop", "--produce", "/a").lines[0]
    node.weir("access", "add", "boss", "--admin")
    node.weir("access", "on")
    client.fails("Denied", "produce", namespace="/a", data="2")
    client = Client(package, node, token=token)
    expect_equal(client.ask("produce", namespace="/a", data="2", expect=1)["number"], 2, "number")
    client.fails("Denied", "consume", patterns=["/a"], follow=True)


main()
