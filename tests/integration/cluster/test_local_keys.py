#!/usr/bin/env python3
"""Keys that one node decides: `--key K --local` and `?local`."""

from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.http_requests import post
from harness.metrics import scrape
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until


def send(node, key, target="/events/a?local", data="x", status=201):
    return post(node, target, data, {"Idempotency-Key": key}, status).json()


def expect_found(answer, original):
    found = (answer["repeated"], answer["id"], answer.get("count"))
    expect_equal(found, (True, original["id"], original.get("count")), "the answer to a repeat")


@test
def a_key_is_stored_once_also_after_crashes_and_much_history(folder):
    server = Server(folder)
    original = send(server, "k", "/events/a?local&split=lines", "a\nb\n")
    expect_equal(original["repeated"], False, "repeated")
    for turn in range(3):
        expect_found(send(server, "k", "/events/a?local&split=lines", "a\nb\n"), original)
        server.produce_lines("/other", map(str, range(30000 * turn)))
        server.kill()
        server.start()
    expect_equal(send(server, "k", "/events/b?local")["repeated"], False, "another namespace")
    expect_equal([event["data"] for event in server.events("-n", "/a")], ["a", "b"], "the events")
    expect(not server.events("-n", "/a")[-1].get("attributes"), "readers see the key")


@test
def the_command_prints_the_stored_id_again(folder):
    server = Server(folder)
    ids = [server.produce("/a", "x", options=("--key", "k", "--local")) for _ in range(2)]
    expect_equal(ids, [[event["id"] for event in server.events()]] * 2, "the ids")
    for more in ([], ["--key", "k", "--expect", "any"], ["--key", "k", "--delay", "1s"]):
        result = server.weir("produce", "-n", "/a", "-d", "x", "--local", *more, status=None)
        expect(result.status != 0 and "--local" in result.stderr, "the refusal", result)
    post(server, "/events/a?local", "x", status=400)
    send(server, "k", "/events/a?local&expect=any", status=400)


@test
def simultaneous_produces_of_one_key_store_one_event(folder):
    server = Server(folder)
    with ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda n: send(server, f"k{n // 8}", data=str(n // 8)), range(400)))
    expect_equal(sorted(int(event["data"]) for event in server.events()), list(range(50)), "events")
    expect_equal(len({answer["id"] for answer in answers}), 50, "different ids")
    expect_equal(sum(not answer["repeated"] for answer in answers), 50, "new events")


@test
def local_keys_and_the_keys_of_the_leader_do_not_meet(folder):
    server = Server(folder)
    for key, targets in (
        ("k", ["/events/a?local", "/events/a"]),
        ("l", ["/events/a", "/events/a?local"]),
    ):
        originals = [send(server, key, target) for target in targets]
        expect_equal([answer["repeated"] for answer in originals], [False, False], "repeated")
        for target, original in zip(targets, originals):
            expect_found(send(server, key, target), original)


@test
def a_node_that_is_cut_off_knows_the_keys_of_the_others(folder):
    with Cluster(folder, 3) as cluster:
        originals = {f"k{n}": send(cluster[1 + n % 3], f"k{n}") for n in range(30)}
        cluster.wait_equal()
        cluster.proxy.part([1], [2], [3])
        cluster[3].kill()
        cluster[3].start()
        cluster.wait_ready()
        for node in cluster.running():
            for key, original in originals.items():
                expect_found(send(node, key), original)
        expect_equal(send(cluster[3], "new")["repeated"], False, "a new key")
        expect_equal(len(cluster[3].events("-n", "/a")), 31, "the events")


@test
def a_key_that_two_sides_of_a_cut_have_stored_is_counted(folder):
    with Cluster(folder, 2) as cluster:
        cluster.wait_equal()
        cluster.proxy.part([1], [2])
        ids = {send(node, "k")["id"] for node in cluster.running()}
        cluster.proxy.heal()
        cluster.wait_equal()
        for node in cluster.running():
            wait_until(lambda n=node: scrape(n)["weir_local_keys_doubled_total"] == 1, "the count")
            expect(send(node, "k")["id"] in ids, "the key was stored a third time")


@test
def a_key_outlives_its_removed_event(folder):
    server = Server(folder)
    original = send(server, "k")
    server.weir("rm", "-n", "/a", "--yes")
    expect_equal(server.events("-n", "/a"), [], "the events")
    server.restart()
    expect_found(send(server, "k"), original)
    expect_equal(server.events("-n", "/a"), [], "the events")


@test
def a_found_key_waits_for_its_replicas(folder):
    with Cluster(folder, 3) as cluster:
        original = send(cluster[1], "k", "/events/a?local&replicas=3")
        again = send(cluster[2], "k", "/events/a?local&replicas=3")
        expect_found(again, original)
        expect_equal(again["nodes"], 3, "the copies")


if __name__ == "__main__":
    main()
