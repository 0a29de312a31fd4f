#!/usr/bin/env python3
"""A plain produce that is repeated with its tag is stored once."""

import subprocess
import threading
import uuid

from harness.answer_cutter import AnswerCutter
from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.metrics import scrape
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test

MAY_BE_DOUBLED = 14


class Lane:
    def __init__(self):
        self.name = uuid.uuid4().hex

    def send(self, node, first, attempt, asks=(), status=201, data="x", query=""):
        """Sends one attempt. A repeat names the nodes in `asks`."""
        words = [query] if query else []
        if attempt > first:
            words.append("repeat=" + ".".join(["5", *asks]))
        target = "/events/a?" + "&".join(words)
        return post(
            node, target, data, {"Weir-Tag": f"{self.name}.{first}.{attempt}"}, status
        ).json()

    def fails(self, node, first, attempt, asks=(), **more):
        """Returns the type of the problem."""
        return self.send(node, first, attempt, asks, 520, **more)["type"].removeprefix("urn:weir:")


def name_of(node):
    return ask(node, "GET", "/livez").headers["weir-node"]


def stored(node):
    return [event["data"] for event in node.events("-n", "/a")]


def expect_found(answer, original):
    expect_equal(answer["repeated"], True, "repeated")
    expect_equal(answer["id"], original["id"], "the id")


@test
def a_repeat_finds_its_produce_also_after_a_crash(folder):
    server, lane = Server(folder), Lane()
    original = lane.send(server, 1, 1, data="a\nb\n", query="split=lines")
    expect_equal(original["repeated"], False, "repeated")
    for attempt in (2, 3):
        again = lane.send(server, 1, attempt, [name_of(server)], data="a\nb\n", query="split=lines")
        expect_equal(again, {**original, "repeated": True}, "the answer")
        expect_equal(scrape(server)["weir_repeats_found_total"], 1, "found repeats")
        server.kill()
        server.start()
    expect_equal(lane.send(server, 4, 4, data="c")["repeated"], False, "the next produce")
    expect_equal(stored(server), ["a", "b", "c"], "the events")


@test
def an_attempt_that_arrives_after_its_repeat_stores_nothing(folder):
    server, lane = Server(folder), Lane()
    repeat = lane.send(server, 1, 2, [name_of(server)])
    expect_equal(repeat["repeated"], False, "repeated")
    expect_found(lane.send(server, 1, 1), repeat)
    lane.send(server, 3, 3, data="y")
    expect_equal(lane.fails(server, 1, 1), "unsettled", "an attempt of an older produce")
    expect_equal(stored(server), ["x", "y"], "the events")


@test
def other_contents_under_one_tag_are_not_acknowledged(folder):
    server, lane = Server(folder), Lane()
    lane.send(server, 1, 1, data="x")
    expect_equal(lane.fails(server, 1, 1, data="y"), "unsettled", "a copied lane")
    expect_equal(stored(server), ["x"], "the events")


@test
def malformed_tags_and_other_nodes_are_refused(folder):
    server, lane = Server(folder), "a" * 32
    cases = [(f"{lane}.1", ""), (f"{lane}.0.1", ""), (f"{lane}.2.1", ""), (f"{lane[1:]}.1.1", "")]
    cases += [(f"{lane}.1.2", ""), (f"{lane}.1.1", "?repeat=5"), (f"{lane}.1.2", "?repeat=x")]
    cases += [(f"{lane}.1.2", "?repeat=5.node"), (f"{lane}.1.{2**53}", "?repeat=5")]
    cases += [(f"{lane}.1.2", "?repeat=5" + f".{uuid.uuid4()}" * 5)]
    for tag, query in cases:
        post(server, "/events/a" + query, "x", {"Weir-Tag": tag}, 400)
    post(server, "/events/a?repeat=5", "x", status=400)
    other = post(server, "/events/a", "x", {"If-Weir-Node": str(uuid.uuid4())}, 421)
    expect_equal(other.json()["type"], "urn:weir:wrong_node", "the type")
    expect_equal(other.headers["weir-node"], name_of(server), "the node")
    ask(server, "PUT", "/events/a", "x", {"If-Weir-Node": str(uuid.uuid4())}, 405)
    expect_equal(stored(server), [], "the events")


@test
def another_node_asks_the_first(folder):
    with Cluster(folder, 3) as cluster:
        first = name_of(cluster[1])
        for asks in ([first], []):
            lane = Lane()
            original = lane.send(cluster[1], 1, 1, data="found")
            expect_found(lane.send(cluster[2], 1, 2, asks, data="found"), original)
            everywhere = lane.send(cluster[3], 1, 3, asks, data="found", query="replicas=3")
            expect_found(everywhere, original)
            expect_equal(everywhere["nodes"], 3, "the copies of a found produce")
            expect_equal(
                lane.send(cluster[2], 4, 5, asks, data="new")["repeated"], False, "repeated"
            )
            cluster[1].kill()
            cluster[1].start()
            cluster.wait_ready()
            expect_equal(lane.fails(cluster[1], 4, 4, data="new"), "unsettled", "the late attempt")
            cluster.wait_equal()
        expect_equal(stored(cluster[3]), ["found", "new"] * 2, "the events")


@test
def weir_does_not_guess_while_the_first_node_is_away(folder):
    with Cluster(folder, 3) as cluster:
        cluster.wait_equal()
        first, lane = name_of(cluster[1]), Lane()
        cluster.proxy.part([1], [2, 3])
        original = lane.send(cluster[1], 1, 1)
        expect_equal(lane.fails(cluster[2], 1, 2, [first]), "out_of_reach", "a named node")
        expect_equal(lane.fails(cluster[2], 1, 3), "out_of_reach", "any member")
        expect_found(lane.send(cluster[1], 1, 4), original)
        cluster.proxy.heal()
        cluster.wait_equal()
        expect_found(lane.send(cluster[2], 1, 5, [first]), original)
        stranger = [str(uuid.uuid4())]
        expect(Lane().fails(cluster[2], 1, 2, stranger) in ("unsettled", "out_of_reach"), "type")
        expect_equal(stored(cluster[2]), ["x"], "the events")


@test
def a_full_node_answers_for_what_it_has(folder):
    with small_disk(folder, 200) as disk, Cluster(folder, 2, start=False) as cluster:
        cluster[1].data = f"{disk}/data"
        cluster.start()
        first, lane = name_of(cluster[1]), Lane()
        original = lane.send(cluster[1], 1, 1)
        fill_with_file(cluster[1], disk)
        expect_found(lane.send(cluster[2], 1, 2, [first]), original)
        expect_found(lane.send(cluster[1], 1, 3, [first]), original)
        expect_equal(lane.send(cluster[2], 4, 5, [first], data="y")["repeated"], False, "repeated")
        expect_equal(stored(cluster[2]), ["x", "y"], "the events")


@test
def the_command_repeats_a_produce_whose_answer_is_lost(folder):
    server = Server(folder)
    with AnswerCutter(server) as proxy:
        proxy.unanswered = b"precious"
        result = server.weir("produce", "-p", str(proxy.port), "-n", "/a", "-d", "precious")
        expect_equal(proxy.cuts, 1, "lost answers")
    expect_equal(result.lines, [event["id"] for event in server.events()], "the ids")


def feed(producer, numbers):
    def write():
        producer.popen.stdin.write("".join(f"{number}\n" for number in numbers).encode())
        producer.popen.stdin.flush()

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    return writer


@test
def a_stream_is_stored_once_and_in_order_across_crashes(folder):
    server, count = Server(folder), 40000
    producer = server.weir_start("produce", "-n", "/a", "--lines", "-", stdin=subprocess.PIPE)
    for turn in range(4):
        writer = feed(producer, range(turn * count, (turn + 1) * count))
        producer.stdout.wait_count(turn * count + 1, 30)
        server.kill()
        server.start()
        writer.join()
    producer.popen.stdin.close()
    expect_equal(producer.wait(60), 0, f"the status after {producer.stderr.text()!r}")
    events = server.events()
    expect([int(e["data"]) for e in events] == list(range(4 * count)), "the lines", len(events))
    expect([e["id"] for e in events] == producer.stdout.lines(), "the printed ids differ")


@test
def a_stream_goes_on_at_another_node_without_doubles(folder):
    with Cluster(folder, 2) as cluster, AnswerCutter(cluster[1]) as proxy:
        hosts = f"127.0.0.1:{proxy.port},127.0.0.1:{cluster[2].port}"
        words = ("produce", "-H", hosts, "-n", "/a", "--lines", "-")
        producer = cluster[1].weir_start(*words, stdin=subprocess.PIPE)
        feed(producer, [0])
        producer.stdout.wait_count(1)
        proxy.is_mute = True
        feed(producer, range(1, 20000)).join()
        producer.popen.stdin.close()
        expect_equal(producer.wait(60), 0, f"the status after {producer.stderr.text()!r}")
        cluster.wait_equal()
        events = cluster[2].events("-n", "/a")
        expect([int(e["data"]) for e in events] == list(range(20000)), "the lines", len(events))
        expect([e["id"] for e in events] == producer.stdout.lines(), "the printed ids differ")


@slow_test
def a_stream_names_the_lines_in_doubt_when_its_node_stays_away(folder):
    with Cluster(folder, 2) as cluster:
        hosts = ",".join(f"127.0.0.1:{node.port}" for node in cluster.running())
        words = ("produce", "-H", hosts, "-n", "/a", "--lines", "-")
        producer = cluster[1].weir_start(*words, stdin=subprocess.PIPE)
        feed(producer, [1, 2])
        producer.stdout.wait_count(2)
        cluster[1].freeze()
        feed(producer, [3, 4])
        producer.stderr.wait_line("lines 3 to 4 may be stored twice", 90)
        feed(producer, [5]).join()
        producer.popen.stdin.close()
        expect_equal(producer.wait(30), MAY_BE_DOUBLED, "the status")
        expect_equal(stored(cluster[2]), ["1", "2", "3", "4", "5"], "the events")


if __name__ == "__main__":
    main()
