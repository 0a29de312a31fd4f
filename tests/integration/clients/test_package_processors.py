#!/usr/bin/env python3
"""Processors of the packages in clients/. The adapters' processor copies events."""

import json
import signal

from harness.answer_cutter import AnswerCutter
from harness.cluster import Cluster
from harness.package_client import PACKAGES, Client, numbers, remove, scenario, texts
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

COPY = {"position": "/position", "patterns": ["/in/*"], "into": "/out"}
ONCE = COPY | {"idle": 0}


def positions(node):
    return node.events("-n", "/position")


def wait_for_results(node, count, namespace="/out"):
    wait_until(lambda: len(texts(node, namespace)) >= count, f"{count} events in {namespace}", 60)


def produce_parts(node, *parts):
    """Produces an event whose results are these parts."""
    return node.produce("/in/a", json.dumps(parts))[0]


@test
def each_event_has_one_effect_while_copies_and_nodes_are_killed(folder):
    """All packages run at once, so that they share the elections."""
    share = 40
    with Cluster(folder, 3) as cluster:
        nodes = list(cluster.nodes.values())

        def start(package, first):
            client = Client(package, *nodes[first:], *nodes[:first])
            places = {"position": f"/positions/{package}", "into": f"/out/{package}"}
            return client.send("process", **COPY | places)

        copies = {package: [start(package, 0), start(package, 1)] for package in PACKAGES}
        producer = Client("python", *nodes)
        for round, victim in enumerate(nodes):
            for text in numbers(3 * share)[round * share :][:share]:
                producer.send("produce", namespace=f"/in/{int(text) % 3}", data=text, key=text)
            for done in range(share):
                producer.take("ok")
                if done == share // 4:
                    victim.kill()
                if done == share // 2:
                    for package, pair in copies.items():
                        pair.pop(0).process.kill()
                        pair.append(start(package, round))
            for package in PACKAGES:
                wait_for_results(nodes[round - 1], (round + 1) * share, f"/out/{package}")
            victim.start()
            cluster.wait_ready()
        cluster.wait_equal()
        for package, pair in copies.items():
            expect_equal(texts(nodes[0], f"/out/{package}"), numbers(3 * share), package)
            expect_equal([copy.process.stdout.text() for copy in pair], ["", ""], "errors")


@scenario
def a_copy_that_was_paused_takes_over_without_a_repeat_or_a_false_loss(folder, package):
    node = Server(folder)
    paused = Client(package, node).send("process", **COPY)
    wait_until(lambda: positions(node), "the first position")
    paused.process.signal(signal.SIGSTOP)
    node.restart()
    ids = node.produce("/in/a", "1", "2")
    Client(package, node).ask("process", **ONCE)
    remove(node, ids[0])
    node.produce("/in/a", "3")
    paused.process.signal(signal.SIGCONT)
    wait_for_results(node, 3)
    expect_equal(texts(node, "/out"), numbers(3), "results")


@scenario
def stores_results_once_although_answers_are_lost(folder, package):
    node = Server(folder)
    node.produce_lines("/in/a", numbers(30))
    with AnswerCutter(node, 1500) as cutter:
        asked = ONCE | {"patterns": ["/in/a"]}
        Client(package, cutter).ask("add_up", **asked | {"into": "/counts", "position": "/p"})
    expect(cutter.cuts > 10, "too few answers were cut off", cutter.cuts)
    expect_equal(texts(node, "/counts"), numbers(30), "counts")


@scenario
def writes_one_position_for_an_idle_run_and_keeps_its_start(folder, package):
    node = Server(folder)
    client = Client(package, node)
    node.produce("/in/a", "before the start")
    client.ask("process", **ONCE, start="end")
    node.produce("/in/a", "1")
    produce_parts(node)
    client.ask("process", **ONCE, start="end")
    node.produce("/other", "x")
    client.ask("process", **COPY, idle=0.5)
    expect_equal((texts(node, "/out"), len(positions(node))), (["1"], 3), "results and positions")


@scenario
def skips_the_events_before_a_start_that_is_ahead_of_the_node(folder, package):
    node = Server(folder)
    client = Client(package, node)
    client.ask("process", **ONCE, from_id="50.1")
    ids = node.produce_lines("/in/a", numbers(60))
    client.ask("process", **ONCE)
    wanted = [event["data"] for event in node.events("-n", "/in/a", "--from", "50.1")]
    expect(0 < len(wanted) < len(ids), "the start is not among the events", ids)
    expect_equal(texts(node, "/out"), wanted, "results")


@scenario
def an_append_without_events_stores_nothing(folder, package):
    node = Server(folder)
    produce_parts(node, {"namespace": "/out", "events": []})
    produce_parts(node, *({"namespace": "/out", "events": events} for events in ([], ["1"])))
    Client(package, node).ask("process", **ONCE)
    expect_equal(texts(node, "/out"), ["1"], "results")


@scenario
def refuses_to_feed_itself(folder, package):
    node = Server(folder)
    client = Client(package, node)
    node.produce("/in/a", "1")
    loops = {"into": "/in/b"}, {"into": "/in/.b"}, {"position": "/in/p"}, {"patterns": ["**"]}
    for change in loops:
        error = client.fails("Mistake", "process", **COPY | change)
        expect("for ever" in error["detail"], "the error does not name its cause", error)
    client.fails("Mistake", "process", **COPY | {"into": "/position"})
    client.fails("BadRequest", "process", **COPY | {"patterns": ["/in/[z-a]"]})
    expect_equal(len(node.events("-n", "/**")), 1, "the number of events")
    produce_parts(node, {"namespace": "/out", "events": [{"data": "x", "namespace": "/in/c"}]})
    client.fails("Mistake", "process", **COPY)
    expect_equal(texts(node, "/out"), ["1"], "results")


@scenario
def matches_patterns_as_a_node_does(folder, package):
    node = Server(folder)
    client = Client(package, node)
    names = "/a /a/b /a/.b /a/b/c /a/.b/c /a/b.c /a/.c /.a/b /b /ab /a/] /a/- /a/* /é /😀 a".split()
    events = [{"data": "", "namespace": name} for name in names]
    client.ask("transact", parts=[{"namespace": "/a", "events": events}])
    patterns = r"""** /** /**/* /* /a/** /a/* /**/b /**/.b /a/**/c **/b /a/.* /a/*.c /a/*c /a/?b /?
        /a? /[a-b] /[!a] /a/[]] /a/[a-] /a/[\]b] /a/[.]b /a[!b]b /a/\* /\a /*/* * /[é😀]"""
    for pattern in patterns.split():
        read = client.send("consume", patterns=[pattern]).items()
        matched = client.ask("matching", pattern=pattern, names=names)
        expect_equal(matched, [event["namespace"] for event in read], f"the names of {pattern}")


@scenario
def tells_why_events_may_be_gone(folder, package):
    node = Server(folder)
    client = Client(package, node)
    node.produce("/in/a", "1")
    client.ask("process", **ONCE)
    node.produce("/in/deeper/a", "old", "new")
    node.weir("retention", "set", "/in/**", "--events", "1", "--yes")
    wait_until(lambda: texts(node, "/in/**") == ["new"], "the removal")
    detail = client.fails("Gone", "process", **ONCE)["detail"]
    expect("Likely cause: a policy or expiry" in detail, "the cause is missing", detail)


@scenario
def reports_removed_events_and_a_lost_position(folder, package):
    node = Server(folder)
    client = Client(package, node)
    node.produce("/in/a", "1")
    client.ask("process", **ONCE)
    remove(node, node.produce("/in/a", "removed")[0])
    detail = client.fails("Gone", "process", **ONCE)["detail"]
    expect("on_gone" in detail or "onGone" in detail, "the remedy is not the package's", detail)
    expect_equal(client.send("process", **ONCE, gone=True).items(), [{"gone": True}], "notices")
    node.produce("/in/a", "2")
    client.ask("process", **ONCE)

    remove(node, positions(node)[-1]["id"])
    error = client.fails("Gone", "process", **ONCE, gone=True)
    expect("position" in error["detail"], "the error does not name its cause", error)
    node.weir("rm", "--yes", "--namespace", "/position")
    client.fails("Gone", "process", **ONCE)
    expect_equal(texts(node, "/out"), numbers(2), "results")


@scenario
def refuses_a_position_that_is_not_its_own(folder, package):
    node = Server(folder)
    client = Client(package, node)
    node.produce("/in/a", "1")
    client.ask("process", **ONCE)
    error = client.fails("Conflict", "process", **ONCE | {"patterns": ["/in/**"]})
    cursor = json.loads(positions(node)[-1]["data"])["cursor"]
    expect(cursor in error["detail"], "the error does not say how to go on", error)
    node.produce("/numbered", "x", options=("--expect", "0"))
    node.produce("/plain", "x")
    for name in ("/numbered", "/plain"):
        client.fails("Conflict", "process", **ONCE | {"position": name})
    expect_equal(texts(node, "/out"), ["1"], "results")


@scenario
def stops_right_before_an_event_that_fails(folder, package):
    node = Server(folder)
    client = Client(package, node)
    impossible = json.dumps([{"namespace": "/never", "expect": 7}])
    failures = {"fail": "WeirError", "large": "BadRequest", impossible: "VersionConflict"}
    for number, (text, kind) in enumerate(failures.items()):
        ids = node.produce(f"/in/{number}", *numbers(5), text, "later")
        places = {"position": f"/positions/{number}", "into": f"/out/{number}"}
        error = client.fails(kind, "process", **COPY | places | {"patterns": [f"/in/{number}"]})
        expect(ids[5] in error["detail"], "the event is not named", error)
        expect_equal(texts(node, f"/out/{number}"), numbers(5), f"the results before {text}")


@scenario
def keeps_its_batches_within_the_limits(folder, package):
    node = Server(folder)
    node.produce("/in/a", "many", "most")  # together, they have too many results
    node.produce_lines("/in/a", numbers(2500))
    Client(package, node).ask("process", **ONCE)
    results = node.weir("consume", "-n", "/out", "--output", "raw").lines
    expect(results == [""] * 100_000 + numbers(2500), "the results differ", len(results))
    expect(len(positions(node)) < 30, "the batches stay small", len(positions(node)))


@scenario
def trims_its_positions_if_it_may(folder, package):
    node = Server(folder)
    for _ in range(2):
        node.produce_lines("/in/a", [json.dumps([{"namespace": "/none", "expect": 0}])] * 101)
    Client(package, node).ask("process", **ONCE)
    expect_equal([event["number"] for event in positions(node)], [200, 201, 202], "positions")
    token = node.weir("access", "add", "few", "--produce", "**", "--consume", "**").lines[0]
    client = Client(package, node, token=token)
    client.ask("process", **ONCE | {"position": "/untrimmed"})
    client.process.stderr.wait_line("right to trim")
    expect_equal(len(texts(node, "/untrimmed")), 202, "positions without the right")


@scenario
def a_handler_may_load_a_state_that_others_change(folder, package):
    node = Server(folder)
    node.produce_lines("/in/a", numbers(20))
    clients = [Client(package, node) for _ in range(2)]
    for number, client in enumerate(clients):
        client.send("add_up", **ONCE | {"position": f"/positions/{number}"})
    for client in clients:
        client.take("ok")
    expect_equal(texts(node, "/out"), numbers(40), "counts")


@scenario
def a_load_in_the_handler_sees_the_results_of_all_earlier_events(folder, package):
    node = Server(folder)
    node.produce("/in/a", "100", "-30", "-80", "10", "-80", "-1")
    Client(package, node).ask("keep_account", **ONCE)
    expect_equal(texts(node, "/out"), ["100", "-30", "10", "-80"], "results")


@scenario
def a_load_in_the_handler_is_tried_for_ever(folder, package):
    node = Server(folder)
    with AnswerCutter(node) as cutter:
        cutter.refused = b"from-number=1&"
        node.produce("/in/a", "5", "-1")
        client = Client(package, cutter, timeout=1).send("keep_account", **COPY)
        wait_for_results(node, 1)
        cutter.refused = None
        wait_for_results(node, 2)
        client.process.kill()


@scenario
def a_run_that_has_lost_nothing_leaves_a_position_after_wider_removals(folder, package):
    node = Server(folder)
    client = Client(package, node)
    node.produce("/in/a", "1")
    client.ask("process", **ONCE)
    node.produce("/in/a/log", "x")
    client.ask("process", **ONCE)
    node.weir("retention", "set", "/in/**", "--age", "1s", "--yes")
    wait_until(lambda: not texts(node, "/in/**"), "the removal", 60)
    client.ask("process", **ONCE)


@scenario
def sets_its_own_timeouts_and_cancels_timers(folder, package):
    node = Server(folder)
    client = Client(package, node)
    timer = client.ask("produce", namespace="/in/old", data="never", delay=3600)["timer"]
    parts = [
        {"namespace": "/in/timeout", "events": ["expired"], "delay": 0},
        {"namespace": "/in/old", "cancel": timer},
    ]
    node.produce("/in/order", json.dumps(parts))
    Client(package, node).send("process", position="/position", patterns="/in/*", into="/out")
    wait_until(lambda: texts(node, "/out"), "the result of the timeout", 45)
    expect_equal((texts(node, "/out"), client.ask("timers", pattern="/**")), (["expired"], []))


main()
