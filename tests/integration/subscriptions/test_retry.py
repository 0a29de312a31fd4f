#!/usr/bin/env python3
"""`subscriptions retry` gives parked events back to one subscription, and `discard` drops them."""

import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.resp_client import Resp
from harness.weir_test import ROOT, Server, expect, expect_equal, main, test, wait_until

FAILED, USAGE, NOT_FOUND = 1, 2, 5
PARKED, RETRY = "/$weir/parked/s", "/$weir/retry/s"


def data_of(events):
    return [event["data"] for event in events]


def stored(server, name):
    return server.events("-n", name)


def create(server, *options, name="s"):
    server.weir("subscriptions", "create", name, "--attempts", "1", *options)


def fail_all(server, name="s"):
    server.weir("exec", "--subscription", name, "--stop-when-empty", "--", "false")


def consume(server, *options, name="s", env=None):
    words = ("consume", "--subscription", name, "--stop-when-empty", "--output", "json")
    return server.weir(*words, *options, env=env, seconds=60).json_lines()


def retry(server, *ids, name="s"):
    result = server.weir("subscriptions", "retry", name, *ids, "--output", "json", seconds=60)
    return json.loads(result.stdout)["retried"]


def lag(server):
    return ask(server, "GET", "/subscriptions/s").json()["lag_events"]


def take(server, query="", headers=None):
    return post(server, f"/subscriptions/s/next?{query}", b"", headers, 200).json()["events"]


def settle(server, verb, events, **options):
    body = json.dumps({"leases": [event["lease"] for event in events], **options})
    post(server, f"/subscriptions/s/{verb}", body, status=200)


def token(server, name, *rights):
    return server.weir("access", "add", name, *rights).stdout.strip()


def same(events):
    keys = ("namespace", "data", "parent", "attributes")
    return [{key: event[key] for key in keys} for event in events]


@test
def only_that_subscription_gets_the_events_as_they_were(folder):
    server = Server(folder)
    cause = server.produce("/cause", "x")[0]
    own = ("--attr", "type=mail", "--attr", "was=mine", "--attr", "from=me", "-P", cause)
    many = [word for i in range(62) for word in ("--attr", f"key{i}={i}")]
    server.produce("/a/1", "one", options=own)
    server.produce("/a/2", "two", options=(*many, "--attr", "type=mail"))
    create(server, "-n", "/a/*", "--attr", "type=mail", "--order", "stable", "--group-key", "2")
    create(server, name="all")
    originals = consume(server, name="all")
    fail_all(server)
    expect_equal(retry(server), 2, "retried events")
    expect_equal((retry(server), stored(server, PARKED), lag(server)), (0, [], 2), "afterwards")
    server.kill()
    server.start()
    expect_equal(lag(server), 2, "the lag without a coordinator")
    delivered = consume(server)
    marks = [event["attributes"].pop("retry_of") for event in delivered]
    expect_equal(marks, [event["id"] for event in originals[1:]], "marks")
    correlations = [event["attributes"].pop("correlation", None) for event in delivered]
    expect_equal(correlations, [marks[0], None], "correlations, where there is room")
    expect_equal(same(delivered), same(originals[1:]), "delivered events")
    expect_equal((consume(server, name="all"), server.events()), ([], stored(server, "**")))
    expect_equal(len(server.events()), 3, "events of other readers")
    wait_until(lambda: not stored(server, RETRY), "finished copies are removed")
    server.restart()
    expect_equal((consume(server), lag(server)), ([], 0), "after a restart")


@test
def a_retried_job_has_fresh_attempts_and_is_parked_under_its_first_id(folder):
    server = Server(folder)
    server.weir("subscriptions", "create", "s", "--attempts", "2")
    [original] = server.produce("/a", "job", options=("--ttl", "1h"))
    retried = {"retry_of": original, "correlation": original}
    for mark in ({}, retried, retried):
        for attempt in (1, 2):
            [job] = take(server, "request=r" + os.urandom(8).hex())
            expect_equal(job["attributes"] or {}, mark, "attributes")
            expect_equal((job["namespace"], job["data"], job["attempt"]), ("/a", "job", attempt))
            settle(server, "nack", [job], reason="no", delay="0s")
        [parked] = wait_until(lambda: stored(server, PARKED), "the parked event")
        expected = {"was": original, "from": "/a", "attempts": "2", "reason": "no", **mark}
        expect_equal((parked["data"], parked["attributes"]), ("job", expected), "the parked copy")
        expect(0 < parked["ttl_ms"] <= 3600000, "it has no time to live", parked)
        expect_equal(retry(server, original), 1, "retried by the original's id")


@test
def a_running_worker_gets_retries_in_the_order_of_their_key(folder):
    server = Server(folder)
    create(server, "--group-key", "namespace")
    server.produce("/a", "old")
    fail_all(server)
    server.produce("/a", "new")
    [busy] = take(server)
    retry(server)
    expect_equal(take(server), [], "events while another worker has their key")
    settle(server, "ack", [busy])
    worker = server.weir_start("consume", "--subscription", "s", "--output", "raw")
    worker.stdout.wait_line("old")


@test
def ids_select_events_and_discard_drops_them(folder):
    server = Server(folder)
    create(server)
    ids = server.produce("/a", *"abcde")
    fail_all(server)
    parked = {event["data"]: event["id"] for event in stored(server, PARKED)}

    def waiting():
        lines = server.weir("subscriptions", "show", "s").lines
        return [line.split(maxsplit=2)[2] for line in lines if "to retry" in line]

    expect_equal(retry(server, parked["b"], ids[3]), 2, "retried events")
    expect_equal(waiting(), ["3 parked events"])
    for verb, done in (("retry", "retried"), ("discard", "discarded")):
        again = server.weir("subscriptions", verb, "s", parked["b"], status=NOT_FOUND)
        expect_equal(again.lines, [f"{done} 0 events"])
        expect(parked["b"] + " is not parked" in again.stderr, "no note", again)
    thrice = server.weir("subscriptions", "discard", "s", ids[0], parked["a"], ids[0])
    expect_equal(thrice.lines, ["discarded 1 event"])
    server.weir("subscriptions", "retry", "s", "soon", status=USAGE)
    server.weir("subscriptions", "retry", "nobody", status=NOT_FOUND)
    expect("--yes" in server.weir("subscriptions", "discard", "s", status=None).stderr, "no advice")
    expect_equal(sorted(data_of(stored(server, PARKED))), ["c", "e"], "parked events")
    rest = server.weir("subscriptions", "discard", "s", "--yes")
    expect_equal(rest.lines, ["discarded 2 events"])
    expect_equal(waiting(), [])
    expect_equal(sorted(data_of(consume(server))), ["b", "d"], "delivered events")
    expect_equal(len(server.events()), 5, "originals")


@test
def a_full_event_is_retried_without_the_mark(folder):
    server = Server(folder)
    create(server)
    server.produce("/a", "x", options=[w for i in range(64) for w in ("--attr", f"key{i}={i}")])
    fail_all(server)
    retry(server)
    expect_equal(same(consume(server)), same(server.events()), "delivered events")


@test
def a_worker_s_token_sees_how_many_events_are_to_retry(folder):
    server = Server(folder)
    create(server, "-n", "/a")
    env = {"WEIR_TOKEN": token(server, "worker", "--consume", "/a")}

    def count():
        [row] = server.weir("subscriptions", "show", "s", "--output", "json", env=env).json_lines()
        return row["to_retry"], row["to_retry_bound"]

    expect_equal(count(), (0, "exact"))
    shown = server.weir("subscriptions", "show", "s", env=env).stdout
    expect("to retry" not in shown and "is idle" in shown, "an idle subscription", shown)
    server.produce("/a", *"ab")
    fail_all(server)
    expect_equal(count(), (2, "exact"))
    shown = server.weir("subscriptions", "show", "s", env=env).lines
    expect_equal(shown[-1], "  to retry     2 parked events")
    server.weir("subscriptions", "replay", "s", "--limit", "1")
    expect_equal(count(), (2, "at_most"), "the token may not see the progress of the replay")
    server.weir("subscriptions", "delete", "s.replay", "--yes")
    server.produce_lines("/a", ["x"] * 1000)
    while jobs := take(server, "limit=250"):
        settle(server, "nack", jobs)
    wait_until(lambda: count() == (1000, "at_least"), "a lower bound")


@test
def copies_are_erased_by_their_ids_and_after_a_deletion(folder):
    server = Server(folder)
    create(server)
    ids = server.produce("/a", *"abc")
    fail_all(server)
    retry(server, ids[0])
    for copy in (stored(server, RETRY)[0], stored(server, PARKED)[0]):
        expect_equal(copy["attributes"]["from"], "/a")
        server.weir("rm", copy["id"], "--yes")
    expect_equal((stored(server, RETRY), len(stored(server, PARKED))), ([], 1), "copies")
    server.weir("subscriptions", "delete", "s", "--yes")
    refused = server.weir("subscriptions", "discard", "s", "--yes", status=NOT_FOUND)
    expect(f"weir rm --namespace '{PARKED}'" in refused.stderr, "no remedy", refused)
    server.weir("rm", "--namespace", PARKED, "--yes")
    expect_equal(stored(server, PARKED), [])


@test
def http_needs_an_administrator_and_takes_no_empty_selection_for_all(folder):
    server = Server(folder)
    create(server, "-n", "/a")
    ids = server.produce("/a", *"abc")
    fail_all(server)
    admin = {"Authorization": "Bearer " + token(server, "anna", "--admin")}
    worker = {"Authorization": "Bearer " + token(server, "worker", "--consume", "/**")}
    for verb in ("retry", "discard"):
        path = f"/subscriptions/s/{verb}"
        post(server, path, status=401)
        post(server, path, b"", worker, 403)
        for body in ('{"ids":[]}', '{"ids":null}', '{"ids":["x"]}'):
            post(server, path, body, admin, 400)
        post(server, path + "?id=", b"", admin, 400)
        post(server, f"/subscriptions/nobody/{verb}", b"", admin, 404)
    body = json.dumps({"ids": ids[:1]})
    answer = post(server, "/subscriptions/s/discard", body, admin, 200)
    expect_equal(answer.json(), {"discarded": 1})
    expect_equal(post(server, "/subscriptions/s/retry", b"", admin, 200).json(), {"retried": 2})
    ask(server, "GET", "/events" + RETRY, None, worker, 403)
    expect_equal(sorted(data_of(take(server, "limit=5", worker))), ["b", "c"], "leased events")


@test
def a_later_subscription_of_that_name_never_gets_what_it_does_not_want(folder):
    server = Server(folder)
    create(server, "-n", "/secret")
    ids = server.produce("/secret", "retried", "parked")
    fail_all(server)
    retry(server, ids[0])
    server.weir("subscriptions", "delete", "s", "--yes")
    create(server, "-n", "/public")
    env = {"WEIR_TOKEN": token(server, "worker", "--consume", "/public")}
    expect_equal(consume(server, env=env), [], "delivered events")
    refused = server.weir("subscriptions", "retry", "s", status=FAILED)
    expect("2 cannot be retried" in refused.stderr, "no count", refused)
    expect_equal(consume(server, env=env), [], "delivered events")
    parked = stored(server, PARKED)
    expect_equal([event["attributes"]["was"] for event in parked], ids[::-1], "parked events")
    wait_until(lambda: not stored(server, RETRY), "the copy is removed")


@test
def a_reset_parks_unfinished_retries_again(folder):
    server = Server(folder)
    create(server)
    server.produce("/a", "done", "open")
    fail_all(server)
    retry(server)
    [done] = take(server)
    settle(server, "ack", [done])
    server.weir("subscriptions", "reset", "s", "--from", "end")
    expect_equal(consume(server), [], "delivered events")
    [parked] = stored(server, PARKED)
    expect(parked["data"] != done["data"] and "reset" in parked["attributes"]["reason"], "", parked)
    expect_equal((retry(server), data_of(consume(server))), (1, [parked["data"]]), "a new retry")


@test
def copies_go_with_their_originals(folder):
    server = Server(folder)
    create(server)
    secret = "Zq8#" + os.urandom(12).hex()
    [erased] = server.produce("/a", secret)
    server.produce("/b", "kept")
    server.produce("/c", "short", options=("--ttl", "3s"))
    fail_all(server)
    retry(server)
    server.weir("rm", erased, "--now", "--yes", seconds=60)
    found = subprocess.run(["grep", "-rlF", secret, server.data], capture_output=True, check=False)
    expect_equal(found.stdout, b"", "files with the erased data")
    wait_until(lambda: len(stored(server, RETRY)) == 1, "the copy expires", seconds=30)
    expect_equal(data_of(consume(server)), ["kept"], "delivered events")


@test
def an_erased_retry_does_not_hold_back_its_key(folder):
    server = Server(folder)
    server.weir("subscriptions", "create", "s", "--attempts", "2", "--group-key", "namespace")
    [erased] = server.produce("/a", "old")
    for _ in range(2):
        settle(server, "nack", take(server), delay="0s")
    wait_until(lambda: retry(server), "the retry")
    settle(server, "nack", take(server), delay="1h")
    server.produce("/a", "new")
    server.weir("rm", erased, "--yes")
    expect_equal(data_of(take(server, "wait=10s")), ["new"], "the next event of the key")


@test
def a_replayed_event_is_marked_and_not_retried(folder):
    server = Server(folder)
    name = "é" * 100
    create(server, name=name)
    ids = server.produce("/a", *"abcd")
    fail_all(server, name)
    server.weir("subscriptions", "replay", name, "--limit", "1")
    post(server, f"/subscriptions/{'%C3%A9' * 100}/replay?limit=1", status=200)
    copies = server.events()[4:]
    expected = [{"replay_of": ids["abcd".index(event["data"])]} for event in copies]
    expect_equal((len(copies), [event["attributes"] for event in copies]), (2, expected), "marks")
    expect_equal(retry(server, name=name), 2, "retried events")
    expect_equal(sorted(data_of(consume(server, name=name))), list("abcd"), "delivered events")
    discarded = server.weir("subscriptions", "discard", name, "--yes")
    expect_equal(discarded.lines, ["discarded 2 events"])


@test
def many_events_are_retried_once_by_requests_at_the_same_time(folder):
    server = Server(folder)
    create(server)
    lines = [f"{i:0100}" for i in range(3000)]
    server.produce_lines("/a", lines)
    while jobs := take(server, "limit=500"):
        settle(server, "nack", jobs)
    wait_until(lambda: lag(server) == 0, "all events are parked", seconds=60)
    with ThreadPoolExecutor(3) as pool:
        expect_equal(sum(pool.map(lambda _: retry(server), range(3))), 3000, "retried events")
    expect_equal(lag(server), 3000, "the lag")
    delivered = sorted(data_of(consume(server)))
    expect(delivered == lines, "other events are delivered", len(delivered))
    wait_until(lambda: not stored(server, RETRY), "finished copies are removed")


@test
def the_packages_retry_and_discard(folder):
    server = Server(folder)
    create(server)
    admin, url = token(server, "anna", "--admin"), f"http://127.0.0.1:{server.port}"
    python = """import sys, weir
client = weir.Weir(sys.argv[1], token=sys.argv[2])
print(client.discard("s", []), client.discard("s", sys.argv[3:]), client.retry("s"))"""
    javascript = """import { Weir } from "./js/src/index.js";
const [url, token, ...ids] = process.argv.slice(1);
const weir = new Weir(url, { token });
const counts = [await weir.discard("s", []), await weir.discard("s", ids), await weir.retry("s")];
console.log(counts.join(" "));"""
    clients = os.path.join(ROOT, "clients")
    env = {**os.environ, "PYTHONPATH": os.path.join(clients, "python")}
    node = ("node", "--input-type=module", "-e", javascript)
    for program in ((sys.executable, "-B", "-c", python), node):
        ids = server.produce("/a", *"abc")
        fail_all(server)
        arguments = [*program, url, admin, ids[0], *["9999.9"] * 300]
        ended = subprocess.run(arguments, capture_output=True, cwd=clients, env=env, check=False)
        expect_equal((ended.stdout, ended.stderr), (b"0 1 2\n", b""), program[0])
        expect_equal(sorted(data_of(consume(server))), ["b", "c"], "delivered events")


@test
def a_redis_group_is_refused_with_advice(folder):
    server = Server(folder)
    expect_equal(Resp(server.port).call("XGROUP", "CREATE", "key", "g", "0", "MKSTREAM"), "OK")
    refused = server.weir("subscriptions", "retry", "g@key", status=FAILED)
    expect("replay or discard" in refused.stderr, "no advice", refused)


@test
def retries_reach_consumers_at_every_node_and_outlast_their_coordinator(folder):
    with Cluster(folder, 3) as cluster:
        create(cluster[1])
        cluster.wait_equal()
        for number in (1, 2, 3):
            node, other = cluster[number], cluster[number % 3 + 1]
            node.produce("/a", str(number))
            fail_all(node)
            wait_until(lambda at=other: retry(at), "the retry")
            expect_equal(retry(node), 0, "events of a repeated retry at another node")
            expect_equal(data_of(consume(node)), [str(number)], "delivered events")
        cluster[1].produce("/a", "last")
        fail_all(cluster[1])
        wait_until(lambda: retry(cluster[1]), "the retry")
        take(cluster[1])
        first = ask(cluster[1], "GET", "/subscriptions/s").json()["coordinator"]
        cluster.wait_equal()
        cluster[first].kill()
        node = cluster[first % 3 + 1]
        expect_equal(data_of(consume(node)), ["last"], "events at the next coordinator")


if __name__ == "__main__":
    main()
