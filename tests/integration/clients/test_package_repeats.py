#!/usr/bin/env python3
"""Every package in clients/ stores a produce once, without a majority, and reads its own writes."""

import contextlib
import itertools
import re
import select
import socket
import threading
import time
from types import SimpleNamespace

from harness.balancer import (
    BAD_GATEWAY,
    LOST_ANSWER,
    LOST_REQUEST,
    PASS,
    THROTTLED,
    WITHHELD_ANSWER,
    Attempt,
    Balancer,
    Fate,
    refusal,
)
from harness.cluster import Cluster
from harness.http_requests import ask
from harness.package_callers import callers_of, expect_stored, failures, outcomes, start
from harness.package_client import (
    COMPILED,
    MOMENT,
    PACKAGES,
    Client,
    numbers,
    scenario,
    subscribe,
    texts,
)
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

REPEAT_SECONDS = 10


def uuid_of(node: Server) -> str:
    return ask(node, "GET", "/livez").headers["weir-node"]


def id_of(node: Server, namespace: str) -> str:
    """Fails unless the namespace has exactly one event."""
    events = node.events("-n", namespace)
    expect_equal(len(events), 1, f"the number of events in {namespace}")
    return events[0]["id"]


def expect_one_produce(attempts: list[Attempt], count: int) -> None:
    """They are a first attempt and its repeats."""
    first, *repeats = attempts
    lane, number, _ = first.tag
    expect_equal(
        [each.tag for each in attempts], [(lane, number, number + n) for n in range(count)]
    )
    expect_equal([each.is_repeat for each in attempts], [False] + [True] * len(repeats), "repeats")
    expect(all(each.body == first.body for each in repeats), "a repeat has another body")


@scenario
def repeats_a_produce_whose_request_or_answer_is_lost(folder: str, package: str) -> None:
    node = Server(folder)
    fates = {"request": LOST_REQUEST, "answer": LOST_ANSWER, "gateway": BAD_GATEWAY}
    fates["unknown"] = refusal(520, "unknown_outcome")
    with Balancer(node) as line:
        client = Client(package, line)
        for name, fate in fates.items():
            for do, data in ("produce", "x"), ("produce_batch", ["x"]):
                line.plan(fate, fate)
                produced = client.ask(do, namespace=f"/{do}/{name}", data=data)
                found = produced["id"], produced["repeated"], produced["nodes"]
                expect_equal(found, (id_of(node, f"/{do}/{name}"), fate.reaches_node, 1), name)
                expect_one_produce(line.attempts, 3)
                expect_equal(line.attempts[-1].earlier_nodes, [uuid_of(node)], "earlier nodes")
        probes = [each for each in line.requests if each.target == "/livez"]
        expect(line.requests[0] in probes, "the node was not asked first", line.requests[0])


@scenario
def repeats_a_produce_wherever_its_answer_is_cut_or_withheld(folder: str, package: str) -> None:
    node = Server(folder)
    with Balancer(node) as line:
        client = Client(package, line, timeout=6 * MOMENT)
        for count, size in enumerate(range(10, 2000, 60), 1):
            line.plan(Fate(cut_after=size))
            if not client.ask("produce", namespace="/a", data=str(count))["repeated"]:
                break
        expect(3 < count < 30, "a wrong number of answers was cut", count)
        expect_equal(texts(node, "/a"), numbers(count))
        line.plan(WITHHELD_ANSWER)
        began = time.monotonic()
        expect_equal(client.ask("produce", namespace="/b", data="x")["id"], id_of(node, "/b"))
        age = line.attempts[-1].age_ms / 1000
        expect(MOMENT <= age <= time.monotonic() - began + 0.1, "a wrong age", age)


@scenario
def repeats_at_the_first_address_while_the_others_are_silent(folder: str, package: str) -> None:
    node = Server(folder)
    with (
        Balancer(node) as line,
        socket.create_server(("127.0.0.1", 0)) as second,
        socket.create_server(("127.0.0.1", 0)) as third,
    ):
        silent = [SimpleNamespace(port=each.getsockname()[1]) for each in (second, third)]
        # In the second case the first repeat fails too, as at a node that restarts.
        for fates, tried in ([LOST_ANSWER], []), ([LOST_ANSWER, LOST_REQUEST], [second, third]):
            line.plan(*fates)
            namespace = f"/{len(fates)}"
            produced = Client(package, line, *silent).ask("produce", namespace=namespace, data="x")
            expect_equal((produced["id"], produced["repeated"]), (id_of(node, namespace), True))
            expect_equal(select.select([second, third], [], [], 0)[0], tried, "tried addresses")


@scenario
def repeats_elsewhere_after_a_timeout_also_with_replicas(folder: str, package: str) -> None:
    node = Server(folder)
    with Balancer(node) as first, Balancer(node) as other:
        first.plan(WITHHELD_ANSWER)
        client = Client(package, first, other, timeout=4 * MOMENT)
        produced = client.ask("produce", namespace="/a", data="x", replicas=1)
        expect_equal((produced["id"], produced["repeated"]), (id_of(node, "/a"), True))
        expect_equal((len(first.attempts), len(other.attempts)), (1, 1), "attempts")


@scenario
def an_unknown_outcome_names_the_address_for_a_local_key(folder: str, package: str) -> None:
    node = Server(folder)
    with Balancer(node) as busy, Balancer(node) as first, Balancer(node) as last:
        busy.plan(then=refusal(503, "busy"))
        first.plan(then=LOST_ANSWER)
        last.plan(then=refusal(520, "unsettled"))
        event = {"namespace": "/a", "data": "x", "key": "k", "local": True}
        error = Client(package, busy, first, last).fails("UnknownOutcome", "produce", **event)
        advice = rf"(?i)key.* and .*local.* at http://127.0.0.1:{first.port}, because another node"
        expect(re.search(advice, error["detail"]), "wrong advice", error)


@scenario
def repeats_need_no_place_in_the_pool(folder: str, package: str) -> None:
    node = Server(folder)
    callers = [[{"namespace": "/a", "data": key, "key": key, "local": True}] for key in "12"]

    def fate(attempt: Attempt) -> Fate:
        if not attempt.is_repeat:
            return LOST_ANSWER
        wait_until(lambda: sum(each.is_repeat for each in line.attempts) > 1, "two repeats", 20)
        return PASS

    with Balancer(node) as line:
        line.fate = fate
        start(client := Client(package, line, max_connections=1), callers)
        expect_equal(failures(outcomes(client, callers)), [], "failures")
        expect_equal(len(line.attempts), 4, "attempts")


@scenario
def reuses_a_lane_unless_its_produce_has_failed(folder: str, package: str) -> None:
    node = Server(folder)
    with Balancer(node) as line:
        client = Client(package, line)
        line.plan(PASS, PASS, refusal(403, "denied"))
        for _ in range(2):
            expect(not client.ask("produce", namespace="/a", data="same")["repeated"], "a repeat")
        client.fails("Denied", "produce", namespace="/a", data="same")
        client.ask("produce", namespace="/a", data="same")
        first, second, third, fourth = (each.tag for each in line.attempts)
        lane, number, _ = first
        expect(re.fullmatch("[0-9a-f]{32}", lane), "a malformed lane", lane)
        expect_equal([second, third], [(lane, number + n, number + n) for n in (1, 2)], "tags")
        expect(fourth[0] != lane, "the lane of the failed produce was used again")
        expect_equal({each.expected_node for each in line.attempts}, {uuid_of(node)}, "nodes")
        expect_equal(sum(each.target == "/livez" for each in line.requests), 1, "probes")
    expect_equal(texts(node, "/a"), ["same"] * 3)


@scenario
def a_refusal_of_a_repeat_settles_nothing(folder: str, package: str) -> None:
    node = Server(folder)
    busy = refusal(503, "busy")
    with Balancer(node) as line:
        client = Client(package, line)
        line.plan(busy, THROTTLED)
        client.ask("produce", namespace="/refused", data="x")
        expect(not any(each.is_repeat for each in line.attempts), "a repeat without a doubt")

        passing = busy, THROTTLED, refusal(520, "out_of_reach"), refusal(404, "not_found")
        line.plan(LOST_ANSWER, *passing)
        expect(client.ask("produce", namespace="/passing", data="x")["repeated"], "no repeat")
        expect_one_produce(line.attempts, 2 + len(passing))

        lasting = {400: "bad_request", 403: "denied", 413: "too_large", 520: "unsettled"}
        for status, kind in lasting.items():
            line.plan(LOST_ANSWER, refusal(status, kind))
            client.fails("UnknownOutcome", "produce", namespace=f"/{kind}", data="x")
            expect_one_produce(line.attempts, 2)

        line.plan(LOST_ANSWER, then=busy)
        began, impatient = time.monotonic(), Client(package, line, timeout=MOMENT)
        impatient.fails("UnknownOutcome", "produce", namespace="/busy", data="x")
        expect(time.monotonic() - began < REPEAT_SECONDS * MOMENT - 1, "the timeout was ignored")
    expect_equal(texts(node, "/*"), ["x"] * (3 + len(lasting)))


@scenario
def sends_no_tag_to_a_node_that_does_not_name_itself(folder: str, package: str) -> None:
    """Some HTTP libraries silently repeat a request that fails on a reused connection."""
    node = Server(folder)
    with Balancer(node) as old, Balancer(node) as new:
        old.hides_node = True
        old.plan(PASS, LOST_ANSWER)
        client = Client(package, old)
        client.ask("produce", namespace="/a", data="1")
        client.fails("UnknownOutcome", "produce", namespace="/a", data="2")

        new.plan(LOST_ANSWER, LOST_REQUEST)
        expect(Client(package, new, old).ask("produce", namespace="/a", data="3")["repeated"], "no")
        sent = [("weir-tag" in each.request.headers, each.expected_node) for each in old.attempts]
        expect_equal(sent, [(False, None)] * 2, "tags and expected nodes")

        old.hides_node = False  # an upgrade
        client.ask("produce", namespace="/a", data="4")
        old.plan(LOST_ANSWER)
        expect(client.ask("produce", namespace="/a", data="5")["repeated"], "no repeat")
    expect_equal(texts(node, "/a"), numbers(5))


@scenario
def names_no_node_after_one_has_refused_that_header(folder: str, package: str) -> None:
    """A balancer may have nodes of the last release."""
    node = Server(folder)
    with Balancer(node) as line:
        client = Client(package, line)
        line.plan(refusal(501, "not_implemented"), LOST_ANSWER)
        expect(client.ask("produce", namespace="/a", data="x")["repeated"], "no repeat")
        expect_equal([each.expected_node for each in line.attempts], [uuid_of(node), None, None])
        expect_one_produce(line.attempts[1:], 2)
        expect_equal(line.attempts[-1].earlier_nodes, [], "earlier nodes")
    expect_equal(texts(node, "/a"), ["x"])


@scenario
def a_late_attempt_stores_nothing(folder: str, package: str) -> None:
    node = Server(folder)
    with Balancer(node) as line:
        client = Client(package, line)
        line.plan(LOST_REQUEST, LOST_REQUEST)
        expect(not client.ask("produce", namespace="/a", data="1")["repeated"], "a repeat")
        first, second, _ = line.attempts
        first.deliver(node)
        client.ask("produce", namespace="/a", data="2")
        expect_equal([each.deliver(node) for each in (first, second)], [520, 520], "statuses")
    expect_equal(texts(node, "/a"), numbers(2))


@test
def a_produce_is_stored_once_across_a_crash_without_a_majority(folder: str) -> None:
    with Cluster(folder, 3) as cluster, Balancer(node := cluster[1]) as line:
        cluster.wait_equal()
        cluster[2].kill()
        cluster[3].kill()
        clients = {
            f"/{package}/{name}": Client(package, line)
            for package in PACKAGES
            for name in ("stored", "lost")
        }
        for client in clients.values():
            client.ask("produce", namespace="/start", data="x")

        def before_crash(attempt: Attempt) -> Fate:
            is_stored = b"stored" in attempt.whole and not attempt.is_repeat
            return LOST_ANSWER if is_stored else LOST_REQUEST

        line.fate = before_crash
        for namespace, client in clients.items():
            client.send("produce", namespace=namespace, data="x")

        def lanes_in_doubt() -> int:
            return len({each.tag[0] for each in line.attempts if each.is_repeat})

        wait_until(lambda: lanes_in_doubt() == len(clients), "a repeat of each client")
        node.kill()
        line.plan()
        node.start()
        for namespace, client in clients.items():
            produced = client.take("ok")
            found = produced["id"], produced["repeated"], produced["nodes"]
            expect_equal(found, (id_of(node, namespace), "stored" in namespace, 1), namespace)


@test
def another_node_settles_a_produce_if_it_reaches_the_first(folder: str) -> None:
    with (
        Cluster(folder, 2) as cluster,
        Balancer(cluster[1]) as first,
        Balancer(cluster[2]) as other,
    ):
        cluster.wait_equal()
        for package, fate in itertools.product(PACKAGES, (LOST_ANSWER, LOST_REQUEST)):
            namespace = f"/{package}/{fate.reaches_node}"
            first.plan(fate, then=LOST_REQUEST)
            other.plan()
            produced = Client(package, first, other).ask("produce", namespace=namespace, data="x")
            expect_equal(produced["repeated"], fate.reaches_node, f"repeated, in {namespace}")
            expect_equal(other.attempts[0].earlier_nodes, [uuid_of(cluster[1])], "earlier nodes")
            if not fate.reaches_node:
                expect_equal(first.attempts[0].deliver(cluster[1]), 520, "the late status")
            cluster.wait_equal()
            expect_equal(produced["id"], id_of(cluster[2], namespace), f"the id in {namespace}")


class Outage:
    """A client whose first node loses the answers to plain produces, and is cut off.

    One caller's produce is in doubt. The others begin once the second node has failed to settle it.
    """

    def __init__(self, package: str, first: Balancer, other: Balancer) -> None:
        self.package, self.first, self.other = package, first, other
        self.lost_at = 0.0
        first.fate, other.latency = self.fate, 0.05
        self.callers = [[{"namespace": f"/{package}/doubt", "data": "x"}]]
        for caller in numbers(6):
            events = [{"namespace": f"/{package}/{caller}", "data": text} for text in numbers(30)]
            self.callers.append([events[0] | {"key": "gate", "local": True}, *events[1:]])
        self.client = Client(package, first, other)
        start(self.client, self.callers)

    def fate(self, attempt: Attempt) -> Fate:
        if "local" not in attempt.query:
            self.lost_at = self.lost_at or time.monotonic()
            return LOST_ANSWER
        wait_until(lambda: any(each.status == 520 for each in self.other.attempts), "a repeat", 20)
        return PASS

    def check(self) -> None:
        (_, doubt), *others = outcomes(self.client, self.callers)
        seconds = time.monotonic() - self.lost_at
        expect_equal(doubt.get("error"), "UnknownOutcome", f"the outcome of {self.package}")
        expect(-1.5 < seconds - REPEAT_SECONDS < 5 * MOMENT, f"{self.package} took {seconds} s")
        expect_equal(failures(others), [], f"other failures of {self.package}")
        repeats = [each.is_repeat for each in self.other.attempts]
        expect(True in repeats[repeats.index(False) :], f"{self.package} held its produces back")


@test
def a_produce_is_unknown_if_its_node_is_out_of_reach_and_others_go_on(folder: str) -> None:
    with Cluster(folder, 2) as cluster, contextlib.ExitStack() as stack:
        cluster.wait_equal()
        cluster.proxy.part([1], [2])
        outages = [
            Outage(package, *(stack.enter_context(Balancer(cluster[n])) for n in (1, 2)))
            for package in PACKAGES
        ]
        for outage in outages:
            outage.check()
        cluster.proxy.rejoin()
        cluster.wait_equal()
        for package in PACKAGES:
            expect_equal(texts(cluster[2], f"/{package}/doubt"), ["x"], f"events of {package}")


@scenario
def produces_in_doubt_do_not_hold_up_later_ones(folder: str, package: str) -> None:
    """Each caller begins when all before it are in doubt, and they stay so until the last is."""
    node = Server(folder)
    callers = callers_of(10, 2)
    for number, (gate, _) in enumerate(callers):
        gate["key"] = str(number)
    doubts: set[str] = set()
    changed = threading.Condition()

    def fate(attempt: Attempt) -> Fate:
        with changed:
            if key := attempt.request.headers.get("idempotency-key"):
                changed.wait_for(lambda: len(doubts) >= int(key.strip('"')), 45)
                return PASS
            if attempt.is_repeat:
                doubts.add(attempt.tag[0])
                changed.notify_all()
            return PASS if len(doubts) == len(callers) else LOST_ANSWER

    with Balancer(node) as line:
        line.fate = fate
        start(client := Client(package, line), callers)
        pairs = outcomes(client, callers)
    expect_equal(failures(pairs), [], "failures")
    expect_stored(node, pairs)


def unreliable(balancer: Balancer) -> None:
    """Of seven first attempts, three fail. So does every fifth repeat."""
    firsts = itertools.cycle([PASS, LOST_ANSWER, PASS, LOST_REQUEST, PASS, PASS, BAD_GATEWAY])
    repeats = itertools.cycle([PASS, LOST_ANSWER, PASS, PASS, PASS])
    balancer.fate = lambda attempt: next(repeats if attempt.is_repeat else firsts)


@scenario
def repeats_shared_requests_whole(folder: str, package: str) -> None:
    node = Server(folder)
    callers = callers_of(30, 8)
    with Balancer(node) as line:
        unreliable(line)
        line.latency = 0.02
        start(client := Client(package, line), callers)
        pairs = outcomes(client, callers)
    expect_equal(failures(pairs), [], "failures")
    expect_stored(node, pairs)
    expect_equal({result["nodes"] for _, result in pairs}, {1}, "nodes")
    produces: dict[tuple, list[Attempt]] = {}
    for attempt in line.attempts:
        produces.setdefault(attempt.tag[:2], []).append(attempt)
    for attempts in produces.values():
        expect_one_produce(attempts, len(attempts))
    is_shared = [each.body.count(b"\n") > 1 for each in line.attempts if each.is_repeat]
    expect(any(is_shared), "no shared request was repeated")


@test
def produces_are_stored_once_behind_a_balancer(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        nodes = list(cluster.nodes.values())
        cluster.wait_equal()
        pairs = []
        for package in PACKAGES:
            with Balancer(nodes[0]) as balancer:
                client = Client(package, balancer)
                for node in nodes[:2] + nodes[2:] * 2:  # the first change is a replaced node
                    balancer.nodes = [node]
                    client.ask("produce", namespace="/start", data="x")
                first, second = map(uuid_of, nodes[:2])
                found = [(each.expected_node, each.status) for each in balancer.attempts]
                expected = [(first, 201), (first, 421), (second, 201), (second, 421)]
                expect_equal(found, expected + [(None, 201)] * 2, f"attempts of {package}")

                balancer.nodes = nodes
                unreliable(balancer)
                callers = [
                    [
                        {"namespace": f"/many/{package}{c}", "data": f"{package}{c}.{n}"}
                        for n in "1234"
                    ]
                    for c in range(12)
                ]
                start(client, callers)
                pairs += outcomes(client, callers)
                named = {len(each.earlier_nodes) for each in balancer.attempts if each.is_repeat}
                expect_equal(named, {0}, f"the numbers of nodes in the repeats of {package}")
        expect_equal(failures(pairs), [], "failures")
        expect(any(result["nodes"] >= 2 for _, result in pairs), "no event was on two nodes")
        cluster.wait_equal()
        expect_stored(nodes[0], pairs)


@test
def a_local_key_needs_only_one_node(folder: str) -> None:
    with Cluster(folder, 3) as cluster, Balancer(cluster[1]) as line:
        cluster.wait_equal()
        cluster.proxy.part([1], [2, 3])
        ids = {}
        for package in PACKAGES:
            event = {"namespace": f"/{package}", "data": "x", "key": "k", "local": True}
            batch = event | {"data": ["y", "z"], "key": "batch"}
            client = Client(package, line)
            line.plan(PASS, PASS, LOST_ANSWER)
            results = [
                client.ask("produce", **event),
                Client(package, line).ask("produce", **event),
            ]
            results += [client.ask("produce_batch", **batch) for _ in range(2)]
            expect_equal([each["repeated"] for each in results], [False, True, True, True], package)
            expect_equal(results[1]["id"], ids.setdefault(package, results[0]["id"]), "the id")
            expect_one_produce(line.attempts[2:4], 2)
            client.send("produce", namespace="/no", data="no key", local=True).take("error")
            client.send("produce_batch", namespace="/no", data=[]).take("error")
            client.send("produce", **event, expect=0).take("error")
        cluster.proxy.rejoin()
        cluster.wait_equal()
        for package, id in ids.items():
            event = {"namespace": f"/{package}", "data": "x", "key": "k", "local": True}
            produced = Client(package, cluster[2]).ask("produce", **event)
            expect_equal((produced["id"], produced["repeated"]), (id, True), "at another node")
            expect_equal(texts(cluster[2], f"/{package}"), list("xyz"), f"events of {package}")
        expect_equal(texts(cluster[2], "/no"), [], "events without a key")


@test
def a_client_reads_its_own_writes_behind_a_balancer(folder: str) -> None:
    """Writes go to the first node, and reads to the third, which gets them late."""
    with Cluster(folder, 3, "--cluster-timeout=6s") as cluster, Balancer(cluster[1]) as balancer:
        balancer.node_for = lambda request: cluster[1 if request.method == "POST" else 3]
        cluster[1].produce("/start", "x", options=("--key", "k"))
        cluster.wait_equal()
        for source in 1, 2:
            cluster.proxy.rule(source, 3, delay=0.15)
        for package in PACKAGES:
            client = Client(package, balancer)
            for count in 1, 2, 3:
                client.ask("produce", namespace=f"/{package}", data=str(count))
                events = client.send("consume", patterns=[f"/{package}"]).items()
                expect_equal([each["text"] for each in events], numbers(count), package)
            timer = {"namespace": f"/{package}/later", "data": "x", "delay": 3600}
            id = client.ask("produce", **timer)["timer"]
            expect_equal(client.ask("timer", id=id)["id"], id, f"the timer of {package}")
            client.ask("produce", **timer)
            expect_equal(len(client.ask("timers", pattern=f"/{package}/*")), 2, "timers")
            if package in COMPILED:
                continue  # their adapters lack `manage`
            id = client.ask("produce", namespace=f"/{package}/new", data="x")["id"]
            listing = {"method": "namespaces", "arguments": [f"/{package}/new"], "options": {}}
            expect_equal(len(client.ask("manage", **listing)), 1, f"namespaces of {package}")


@scenario
def a_repeated_request_gets_the_reply_to_the_original(folder: str, package: str) -> None:
    if package in COMPILED:
        return  # they have no call for requests
    node = Server(folder)
    subscribe(node, "ask")
    Client(package, node).send("work", subscription="ask", reply=True)

    def fate(attempt: Attempt) -> Fate:
        if not attempt.is_repeat:
            return LOST_ANSWER
        wait_until(lambda: texts(node, "/ask/reply"), "the reply")
        return PASS

    with Balancer(node) as line:
        line.fate = fate
        expect_equal(
            Client(package, line).ask("request", namespace="/ask", data="a", timeout=20), "A"
        )
    expect_equal((texts(node, "/ask"), texts(node, "/ask/reply")), (["a"], ["A"]))


main()
