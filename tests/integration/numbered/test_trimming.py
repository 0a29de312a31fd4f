#!/usr/bin/env python3
"""Numbered requests with steps: trims, deletes, and appends to several namespaces in one slot."""

import bisect
import json
import os
import random
import shutil
import struct
import subprocess

from harness import wire
from harness.cluster import Cluster
from harness.http_requests import ask
from harness.released import extract
from harness.resp_client import Resp
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, test_seed
from harness.weir_test import CLI, wait_until

APPEND, TRIM_LENGTH, TRIM_BEFORE, DELETE = range(4)
NEEDS_EVENTS, APPROXIMATE = 1, 2
DONE, SKIPPED, PLAIN_ONLY = range(3)
R_NUMBERED, R_BARRIER = 79, 86
ANY = [1]
GAPS_MAX = 4096


def step(kind, name, count=0, number=0, time=0, flags=0):
    return kind, name, count, number, time, flags


def encode(kind, name, count, number, time, flags):
    return struct.pack(">BBHQQQ", kind, flags, len(name), count, number, time) + name.encode()


def send(connection, steps):
    events = [wire.event(s[1], b"x") for s in steps if s[0] == APPEND for _ in range(s[2])]
    encoded = b"".join(encode(*s) for s in steps)
    return connection.send(wire.NUMBERED, None, ANY, None, len(events), b"".join(events), encoded)


def results_of(reply):
    expect(reply[0] == R_NUMBERED, "not a verdict", reply)
    return list(struct.iter_unpack(">BQQ", reply[11]))


def run(node, *steps):
    with wire.Connection(node) as connection:
        send(connection, steps)
        return results_of(connection.receive(30))


def numbers(node, name):
    return [event.get("number") for event in node.events("-n", name)]


def length(node, name):
    with Resp(node.port) as client:
        return client.call("XLEN", name)


def removals(node):
    return node.events("-n", "/$weir/removals")


class Model:
    """One namespace: the (time, number) of each event that remains, and of all that were stored."""

    def __init__(self):
        self.kept, self.stored = [], []

    def apply(self, request, result):
        kind, _, count, number, time, flags = request
        if kind == APPEND and flags and not self.kept:
            return SKIPPED, 0, 0
        if kind == APPEND:
            first = len(self.stored) + 1
            new = [(result[2], first + i) for i in range(count)]
            self.kept += new
            self.stored += new
            return DONE, first, result[2]
        if kind == DELETE:
            before = len(self.kept)
            at = bisect.bisect_left(self.kept, (time, number))
            if self.kept[at : at + 1] == [(time, number)]:
                del self.kept[at]
            return DONE, before - len(self.kept), 0
        excess = max(0, len(self.kept) - number)
        if kind == TRIM_BEFORE:
            excess = sum(entry < (time, number) for entry in self.kept)
        if flags and excess < min(100, len(self.kept)):
            excess = 0
        excess = min(excess, count or excess)
        del self.kept[:excess]
        return DONE, excess, 0


def some_id(rng, model):
    pool = model.kept if model.kept and rng.random() < 0.8 else model.stored or [(1, 1)]
    time, number = rng.choice(pool[: rng.choice([5, len(pool)])])
    return rng.choice([(time, number)] * 5 + [(time, 0), (time + 1, number), (time, number + 1)])


def some_step(rng, name, model):
    kind = rng.random()
    if kind < 0.8:
        count = rng.choice([1, 1, 1, 1, 3, 70])
        return step(APPEND, name, count, flags=NEEDS_EVENTS * (rng.random() < 0.1))
    options = {"count": rng.choice([0, 0, 7]), "flags": rng.choice([0, APPROXIMATE])}
    if kind < 0.95:
        keep = max(0, len(model.kept) - rng.choice([0, 1, 20]))
        return step(TRIM_LENGTH, name, number=rng.choice([keep] * 30 + [0, 2]), **options)
    time, number = some_id(rng, model) if rng.random() < 0.95 else (1 << 60, 0)
    return step(TRIM_BEFORE, name, number=number, time=time, **options)


def some_request(rng, models):
    names = rng.choices(list(models), k=rng.choice([1, 2, 9, 120]))
    if rng.random() < 0.7:
        return [some_step(rng, name, models[name]) for name in names]
    ids = [some_id(rng, models[name]) for name in names]
    return [step(DELETE, name, number=id[1], time=id[0]) for name, id in zip(names, ids)]


def run_at_random(rng, node, models, rounds, draw=None):
    """Sends pipelines of requests, and compares every result with the models."""
    with wire.Connection(node) as connection:
        for _ in range(rounds):
            count = rng.choice([1, 6])
            requests = [draw() if draw else some_request(rng, models) for _ in range(count)]
            ids = [send(connection, request) for request in requests]
            replies = {reply[1]: reply for reply in (connection.receive(30) for _ in ids)}
            for id, request in zip(ids, requests):
                results = results_of(replies[id])
                expect_equal(len(results), len(request), "number of results")
                for one, result in zip(request, results):
                    expect_equal(result, models[one[1]].apply(one, result), f"result of {one}")


def expect_models(node, models):
    def passes_barrier():
        with wire.Connection(node) as connection:
            return connection.ask(wire.BARRIER)[0] == R_BARRIER

    wait_until(passes_barrier, "a barrier is answered", 30)
    for name, model in models.items():
        expect_equal(numbers(node, name), [number for _, number in model.kept], f"events of {name}")
        expect_equal(length(node, name), len(model.kept), f"length of {name}")


@test
def random_steps_agree_with_a_model_across_restarts_and_a_new_index(folder):
    rng = random.Random(test_seed(1))
    models = {name: Model() for name in ("/a", "/b")}
    server = Server(folder)
    for life in range(4):
        run_at_random(rng, server, models, 25)
        expect_models(server, models)
        server.kill()
        if life % 2 == 1:
            shutil.rmtree(os.path.join(server.data, "index"))
        server.start()
    expect_models(server, models)


@test
def random_steps_agree_with_a_model_through_every_node_and_a_new_leader(folder):
    rng = random.Random(test_seed(2))
    models = {name: Model() for name in ("/a", "/b")}
    with Cluster(folder, 3) as cluster:
        nodes = cluster.running()
        expect_models(nodes[0], models)
        wait_until(lambda: len(nodes[0].cluster_status()["voters"]) == 3, "three voters", 30)
        for node in nodes:
            run_at_random(rng, node, models, 8)
            expect_models(node, models)
        actor = nodes[0].cluster_status()["leader"]
        (leader,) = [node for node in nodes if node.cluster_status()["node"]["actor"] == actor]
        leader.kill()
        for node in cluster.running():
            expect_models(node, models)
            run_at_random(rng, node, models, 8)
        leader.start()
        for node in nodes:
            expect_models(node, models)


@test
def trims_find_events_that_lie_many_runs_apart(folder):
    server = Server(folder)
    stored = run(server, *[step(APPEND, name, 1) for _ in range(2000) for name in ("/a", "/b")])
    time = stored[0][2]
    deletes = [step(DELETE, "/a", number=number, time=time) for number in (1900, 3, 1000, 3)]
    expect_equal([r[1] for r in run(server, *deletes)], [1, 1, 1, 0], "deleted")
    trims = [step(TRIM_BEFORE, "/a", number=number, time=time) for number in (1200, 600, 1700)]
    expect_equal([r[1] for r in run(server, *trims)], [1197, 0, 500], "trimmed")
    expect_equal(run(server, step(TRIM_LENGTH, "/b", number=1))[0][1], 1999, "trimmed")
    expect_equal(numbers(server, "/a"), [n for n in range(1700, 2001) if n != 1900], "events")
    expect_equal(numbers(server, "/b"), [2000], "events")


@test
def deleting_around_a_stuck_event_leaves_one_removal(folder):
    server = Server(folder)
    run(server, step(APPEND, "/a", 1))
    for _ in range(50):
        ((_, first, time),) = run(server, step(APPEND, "/a", 3))
        for number in (first + 2, first, first + 1):
            expect_equal(run(server, step(DELETE, "/a", number=number, time=time))[0][1], 1)
    expect_equal(numbers(server, "/a"), [1], "events")
    wait_until(lambda: len(removals(server)) == 1, "the sweep drops superseded removals", 30)


def delete(node, name, time, numbers):
    """Returns how many of the events were deleted."""
    results = run(node, *[step(DELETE, name, number=number, time=time) for number in numbers])
    expect_equal({result[0] for result in results}, {DONE}, "outcomes")
    return sum(result[1] for result in results)


def newest_removal_length(node):
    return len(json.dumps(removals(node)[-1]))


@test
def deletes_continue_in_a_namespace_whose_stored_trim_lists_4096_gaps(folder):
    """The recording has the events 1 to 8,199, without the even numbers up to 8,192."""
    server = Server(extract("3ccab51", folder, "most_gaps"))
    last = 2 * GAPS_MAX + 7
    with Resp(server.port) as client:
        ids = [entry for entry, _ in client.call("XRANGE", "/a", "-", "+")]
    times = {int(number): int(time) for time, number in (entry.split(b"-") for entry in ids)}
    expect_equal(list(times), [*range(1, 2 * GAPS_MAX, 2), *range(2 * GAPS_MAX + 1, last + 1)])
    late = [last - 1, last - 3, last - 5]
    expect_equal(sum(delete(server, "/a", times[n], [n]) for n in late), 3, "new gaps")
    server.restart()
    expect_equal(delete(server, "/a", times[101], [100, 101, 102]), 1, "deleted among the old gaps")
    expect(newest_removal_length(server) < 8000, "the trim still repeats the old gaps")
    kept = [n for n in range(1, last + 1, 2) if n != 101]
    expect_equal(numbers(server, "/a"), kept, "events")
    expect_equal(length(server, "/a"), len(kept), "length")
    expect_equal(run(server, step(TRIM_LENGTH, "/a", number=9))[0][1], len(kept) - 9, "trimmed")
    expect_equal(numbers(server, "/a"), kept[-9:], "events")


@test
def a_trim_does_not_grow_with_the_gaps_and_no_removal_outlives_its_gap(folder):
    server = Server(folder)
    count = 2 * GAPS_MAX + 2001
    ((_, _, time),) = run(server, step(APPEND, "/a", count))
    expect_equal(delete(server, "/a", time, range(2, count, 2)), count // 2, "deleted")
    expect(newest_removal_length(server) < 8000, "the trim repeats all gaps")
    expect_equal(length(server, "/a"), count // 2 + 1, "length")
    expect_equal(delete(server, "/a", time, range(3, count // 2, 2)), count // 4 - 1, "deleted")
    server.restart()
    expect_equal(delete(server, "/a", time, range(count, 1, -1)), count // 4 + 1, "deleted")
    expect_equal(numbers(server, "/a"), [1], "events")
    expect_equal(length(server, "/a"), 1, "length")
    wait_until(lambda: len(removals(server)) == 1, "the sweep drops the stored gaps", 30)


@test
def pipelined_deletes_among_stored_gaps_count_each_event_once(folder):
    """The leader must not read a window of gaps while its open slot has deletes."""
    rng = random.Random(test_seed(5))
    server = Server(folder)
    with Resp(server.port) as client:
        for name in ("/a", "/b", "/c", "/d", "/e", "/f", "/g", "/h"):
            ids = client.pipeline([("XADD", name, "*", "a", "x")] * 1000)
            order = rng.sample(ids, 500) + rng.sample(ids, 250)
            rng.shuffle(order)
            kept = [entry for entry in ids if entry not in order]
            deletes = []
            while order:
                count = rng.choice([1, 2, 5, 40])
                deletes.append(("XDEL", name, *order[:count]))
                del order[:count]
            expect_equal(sum(client.pipeline(deletes)), 1000 - len(kept), "deleted")
            expect_equal(client.call("XLEN", name), len(kept), "length")
            expect_equal(client.call("XTRIM", name, "MINID", kept[-10]), len(kept) - 10, "trimmed")
            expect_equal(numbers(server, name)[0], ids.index(kept[-10]) + 1, "the first event")


def some_request_among_gaps(rng, model):
    """Leaves many gaps, joins them anywhere, and trims across few or many of them."""
    kind = rng.random()
    if kind < 0.15 or len(model.kept) < 500:
        return [step(APPEND, "/a", rng.choice([1, 7, 200])) for _ in range(8)]
    if kind < 0.85:
        start = rng.choice([0, len(model.kept) - 400, rng.randrange(len(model.kept))])
        ids = model.kept[start :: rng.choice([1, 2, 3, 50])][: rng.choice([1, 20, 200])]
        ids += [some_id(rng, model) for _ in range(rng.choice([0, 3]))]
        rng.choice([sorted, list.reverse, rng.shuffle])(ids)
        return [step(DELETE, "/a", number=number, time=time) for time, number in ids]
    trims = []
    for count in rng.choices([1, 2, 30, 300], k=rng.choice([1, 3])):
        time, number = model.kept[count]
        by_length = step(TRIM_LENGTH, "/a", number=len(model.kept) - count)
        trims.append(rng.choice([by_length, step(TRIM_BEFORE, "/a", number=number, time=time)]))
    return trims


@slow_test
def steps_among_stored_gaps_agree_with_a_model(folder):
    rng = random.Random(test_seed(3))
    models = {"/a": Model()}
    server = Server(folder)
    for life in range(3):
        run_at_random(rng, server, models, 12, lambda: some_request_among_gaps(rng, models["/a"]))
        expect_models(server, models)
        server.kill()
        if life == 1:
            shutil.rmtree(os.path.join(server.data, "index"))
        server.start()
    kept = models["/a"].kept
    expect(len(removals(server)) > 50, "too few gaps were stored")
    events = server.events("-n", "/a")
    for at in (len(kept) // 10, len(kept) * 9 // 10):
        server.weir("rm", "--namespace", "/a", "--before", events[at]["id"], "--yes")
        expect_equal(length(server, "/a"), len(kept) - at, "length after rm")


@test
def steps_leave_events_without_numbers_alone(folder):
    server = Server(folder)
    server.produce("/plain", "x")
    run(server, step(APPEND, "/a", 1))
    server.produce("/a", "plain")
    server.produce("/a", "keyed", options=("--key", "k"))
    steps = [step(APPEND, "/plain", 1), step(TRIM_LENGTH, "/plain")]
    results = run(server, *steps, step(APPEND, "/a", 1), step(TRIM_LENGTH, "/a"))
    expect_equal([r[:2] for r in results], [(PLAIN_ONLY, 0)] * 2 + [(DONE, 2)] * 2, "results")
    expect_equal([event["data"] for event in server.events("-n", "/a")], ["plain", "keyed"])
    expect_equal(numbers(server, "/plain"), [None], "events")
    server.weir("rm", "--namespace", "/a", "--yes", "--now")
    server.restart()
    expect_equal(server.events("-n", "/a"), [], "events")
    results = run(server, step(TRIM_LENGTH, "/a"), step(APPEND, "/a", 1))
    expect_equal([r[1] for r in results], [0, 3], "results")


@test
def the_length_leaves_out_the_oldest_events_that_other_removals_took(folder):
    server = Server(folder)
    ((_, _, time),) = run(server, step(APPEND, "/a", 20))
    run(server, *[step(DELETE, "/a", number=number, time=time) for number in (3, 6, 7, 19)])
    (eighth,) = [event["id"] for event in server.events("-n", "/a") if event["number"] == 8]
    server.weir("rm", "--namespace", "/a", "--before", eighth, "--yes")
    expect_equal(length(server, "/a"), 12, "length after rm")
    server.weir("retention", "set", "/*", "--age", "1s", "--yes")
    wait_until(lambda: not numbers(server, "/a"), "the policy removes the rest", 30)
    expect_equal(length(server, "/a"), 0, "length after the policy")


def produce_numbered(server: Server, name: str, count: int, *options: str) -> list[str]:
    lines = "x\n" * count
    arguments = ("produce", "-n", name, "--expect", "any", "--lines", "-", *options)
    return [line.split()[0] for line in server.weir(*arguments, stdin=lines).lines]


@test
def a_maximum_length_does_not_count_expired_events(folder: str) -> None:
    server = Server(folder)
    for name in ("/t/redis", "/t/http", "/t/restarted"):
        produce_numbered(server, name, 3)
        run(server, step(TRIM_LENGTH, name, number=2), step(APPEND, name, 1))
        produce_numbered(server, name, 5, "--ttl", "1ms")
    wait_until(lambda: len(server.events("-n", "/t/*")) == 9, "the events expire", 30)
    with Resp(server.port) as client:
        expect_equal(client.call("XTRIM", "/t/redis", "MAXLEN", 5), 0, "removed entries")
        expect_equal(numbers(server, "/t/redis"), [2, 3, 4])
        for _ in range(3):
            client.call("XADD", "/t/redis", "MAXLEN", 5, "*", "n", 1)
        expect_equal(numbers(server, "/t/redis"), [3, 4, 10, 11, 12])
    for keep, expected in (5, [2, 3, 4]), (1, [4]):
        trim = json.dumps({"namespace": "/t/http", "trim": {"keep": keep}})
        ask(server, "POST", "/transactions", trim.encode())
        expect_equal(numbers(server, "/t/http"), expected)
    server.restart()
    run(server, step(TRIM_LENGTH, "/t/restarted", number=2))
    expect_equal(numbers(server, "/t/restarted"), [3, 4])


@test
def a_maximum_length_keeps_the_newest_survivors_of_any_removals(folder: str) -> None:
    rng = random.Random(test_seed(4))
    server = Server(folder)
    times: dict[int, int] = {}
    for turn in range(40):
        if turn == 25:
            server.kill()
            shutil.rmtree(os.path.join(server.data, "index"))
            server.start()
        count = rng.randint(1, 8)
        ((_, first, time),) = run(server, step(APPEND, "/a", count))
        times.update({first + i: time for i in range(count)})
        ids = {event["number"]: event["id"] for event in server.events("-n", "/a")}
        for number in rng.sample(sorted(ids), min(len(ids), rng.randint(0, 3))):
            event = ids.pop(number)
            if rng.random() < 0.5:
                server.weir("rm", event, "--yes")
            if rng.random() < 0.3 or number in numbers(server, "/a"):
                run(server, step(DELETE, "/a", number=number, time=times[number]))
        added, keep = rng.randint(0, 3), rng.randint(1, 16)
        appends = [step(APPEND, "/a", added)] if added else []
        results = run(server, *appends, step(TRIM_LENGTH, "/a", number=keep))
        new = {first + count + i: results[0][2] for i in range(added)}
        times.update(new)
        expect_equal(numbers(server, "/a"), [*ids, *new][-keep:], f"numbers in turn {turn}")


@test
def a_maximum_length_beyond_the_searched_appends_spares_the_survivors(folder: str) -> None:
    server = Server(folder)
    for _ in range(68):
        run(server, *[step(APPEND, "/a", 1), step(APPEND, "/b", 1)] * 250)
    (removed,) = produce_numbered(server, "/a", 1)
    server.weir("rm", removed, "--yes")
    run(server, step(TRIM_LENGTH, "/a", number=16_900))
    expect_equal(numbers(server, "/a"), list(range(101, 17_001)))
    ids = {event["number"]: event["id"] for event in server.events("-n", "/a")}
    for number in (200, 9000):
        server.weir("rm", ids.pop(number), "--yes")
    run(server, step(TRIM_LENGTH, "/a", number=16_890))
    expect_equal(numbers(server, "/a"), list(ids)[-16_890:], "numbers after the second search")


@test
def a_maximum_length_sees_each_expiry_also_among_those_of_many_keys(folder: str) -> None:
    server = Server(folder)

    def expire(names: list[str]) -> None:
        events = [{"data": "x", "ttl_ms": 1}]
        parts = [{"namespace": name, "expect": "any", "events": events} for name in names]
        for at in range(0, len(parts), 100):
            body = json.dumps(parts[at : at + 100]).encode()
            ask(server, "POST", "/transactions", body, status=201)
        wait_until(lambda: len(server.events("-n", "/t/*")) == 10, "the events expire", 30)

    run(server, step(APPEND, "/t/a", 10))
    kept = list(range(1, 11))
    for other_keys in (0, 0, 4200):  # more than the store has records for
        expire(["/t/a", *(f"/t/{i}" for i in range(other_keys))])
        results = run(server, step(APPEND, "/t/a", 1), step(TRIM_LENGTH, "/t/a", number=10))
        kept = [*kept[1:], results[0][1]]
        expect_equal(numbers(server, "/t/a"), kept)


@test
def weir_last_prints_an_event_while_each_append_trims_the_previous_one(folder):
    server = Server(folder)
    replace = [step(APPEND, "/one", 1), step(TRIM_LENGTH, "/one", number=1)]
    run(server, *replace)
    with wire.Connection(server) as connection:
        for attempt in range(40):
            command = [CLI, "-p", str(server.port), "last", "1", "-n", "/one", "-o", "raw"]
            with subprocess.Popen(command, stdout=subprocess.PIPE) as reader:
                for _ in range(12):  # fewer than the node repeats a read
                    send(connection, replace)
                    connection.receive(30)
                printed = reader.communicate(timeout=30)[0]
            expect_equal((reader.returncode, printed), (0, b"x\n"), f"attempt {attempt}")


@test
def malformed_steps_are_refused_and_store_nothing(folder):
    server = Server(folder)
    event = wire.event("/a", b"x")
    append, trim = encode(*step(APPEND, "/a", 1)), encode(*step(TRIM_LENGTH, "/a"))
    cases = [
        (wire.INVALID_ARGUMENT, ANY, 1, append[:-1]),
        (wire.INVALID_ARGUMENT, ANY, 0, b"\x09" + trim[1:]),
        (wire.INVALID_ARGUMENT, ANY, 0, append),
        (wire.INVALID_ARGUMENT, ANY, 2, append),
        (wire.INVALID_ARGUMENT, ANY, 0, encode(*step(APPEND, "/a", 0))),
        (wire.INVALID_ARGUMENT, ANY, 1, encode(*step(APPEND, "/b", 1))),
        (wire.INVALID_ARGUMENT, ANY, 0, trim + encode(*step(DELETE, "/a"))),
        (wire.INVALID_ARGUMENT, [3, 0], 1, append),
        (wire.INVALID_NAMESPACE, ANY, 0, encode(*step(TRIM_LENGTH, ""))),
        (wire.INVALID_NAMESPACE, ANY, 0, encode(*step(TRIM_LENGTH, "/$weir/terms"))),
        (wire.TOO_LARGE, ANY, 0, trim * 16385),
    ]
    with wire.Connection(server) as connection:
        for code, expected, count, steps in cases:
            reply = connection.ask(wire.NUMBERED, None, expected, None, count, event * count, steps)
            connection.expect_error(reply, code)
    expect_equal(server.events(), [], "events")


if __name__ == "__main__":
    main()
