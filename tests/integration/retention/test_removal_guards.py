#!/usr/bin/env python3
"""A request that cannot be undone refuses unclear parts, and says how it was read."""

import os
from urllib.parse import quote

from harness.cluster import Cluster
from harness.http_requests import ask
from harness.sick_node import adjustable_env, set_clock_offset
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

FAILED, USAGE, NOT_FOUND, NOT_REACHED = 1, 2, 5, 9
AMBIGUOUS = ("2020-11", "2026.11", "1600000000.25", "11.2026", "21.11", "20261121-1030")
DAY_MS = 86400_000


def data(server):
    return [event["data"] for event in server.events()]


def as_json(server, *arguments, **how):
    return server.weir(*arguments, "--output", "json", **how).json_lines()[0]


def digits(text):
    counter, actor = text.replace("-", ".").split(".")
    return f"{int(counter):020}{int(actor):05}"


def administrator(server):
    token = server.weir("access", "add", "root", "--admin").stdout.strip()
    return {"Authorization": f"Bearer {token}"}


def holds_bytes(node, text):
    for folder, _, names in os.walk(node.data):
        for name in names:
            try:
                with open(os.path.join(folder, name), "rb") as file:
                    if text.encode() in file.read():
                        return True
            except OSError:  # the socket, or a file that was deleted meanwhile
                continue
    return False


@test
def a_bound_that_could_be_a_time_or_an_id_removes_nothing(folder):
    server = Server(folder)
    root = administrator(server)
    server.produce("/n", "today")
    for text in (*AMBIGUOUS, "2026.1"):
        result = server.weir("rm", "-n", "/n", "--before", text, "--yes", status=USAGE)
        answer = ask(server, "DELETE", f"/events/n?before={text}", headers=root, status=400)
        for said in (result.stderr, answer.json()["detail"]):
            expect(digits(text) in said, "the id's digits are not offered", said)
    expect_equal(data(server), ["today"])
    for text in ("900.1", "5.1", "1042-1", digits("2026.1")):
        answer = as_json(server, "rm", "-n", "/n", "--before", text, "--dry-run")
        expect_equal(answer["before_id"], text if len(text) == 25 else digits(text))


@test
def a_bound_of_an_unknown_actor_removes_and_skips_nothing(folder: str) -> None:
    server = Server(folder)
    root = administrator(server)
    server.weir("subscriptions", "create", "s", "--namespace", "/n", "--from", "beginning")
    server.produce("/n", "today")
    for text in ("930.15", digits("930.15")):
        for words in ("rm -n /n --before", "subscriptions reset s --from"):
            result = server.weir(*words.split(), text, "--yes", status=FAILED)
            expect("actor 15" in result.stderr, "the actor is not named", result)
        ask(server, "DELETE", f"/events/n?before={text}", headers=root, status=400)
        ask(server, "POST", f"/subscriptions/s/reset?from={text}", headers=root, status=400)
    jobs = server.weir("consume", "--subscription", "s", "--stop-when-empty", "--output", "raw")
    expect_equal(jobs.lines, ["today"])
    server.weir("rm", "-n", "/n", "--before", "930.1", "--yes")
    expect_equal(data(server), [])


@test
def a_pattern_in_place_of_a_name_is_refused(folder):
    server = Server(folder)
    root = administrator(server)
    server.produce("/customers/42/a", "kept")
    cursor = server.status()["cursor"]
    for name in ("/customers/42/**", "/customers/*/a"):
        for options in (("--now", "--yes"), ("--dry-run",), ("--before", "2020-01-01", "--yes")):
            result = server.weir("rm", "-n", name, *options, status=FAILED)
            expect("weir namespaces" in result.stderr and not result.stdout, "no remedy", result)
        for target in (f"/events?namespace={quote(name)}", f"/events{quote(name)}"):
            answer = ask(server, "DELETE", target, headers=root, status=400)
            expect("not a pattern" in answer.json()["detail"], "no reason", answer.json())
    expect_equal((data(server), server.status()["cursor"]), (["kept"], cursor), "the log")
    result = server.weir("rm", "-n", "/customers/42", "--now", "--yes")
    expect("bytes have left" not in result.stderr, "an erasure of nothing is confirmed", result)


@test
def an_unused_name_with_a_question_mark_or_a_bracket_is_not_refused(folder):
    server = Server(folder)
    root = administrator(server)
    server.produce("/pages/a", "kept")
    for name in ("/pages/?", "/pages/[ab]", "/pages/search?tag[0]=a"):
        result = server.weir("rm", "-n", name, "--now", "--yes")
        expect("check the name" in result.stderr, "no warning", result)
        answer = ask(server, "DELETE", f"/events?namespace={quote(name)}", headers=root, status=200)
        expect_equal(answer.json()["events"], 0)
    expect_equal(data(server), ["kept"])


@test
def a_name_with_wildcards_can_be_removed_and_the_removal_repeated(folder):
    server = Server(folder)
    server.produce("/a/b", "kept")
    server.produce("/a/*", "removed")
    for options, count in ((("--before", "2020-01-01"), 0), (("--now",), 1), ((), 0)):
        expect_equal(as_json(server, "rm", "-n", "/a/*", "--yes", *options)["events"], count)
    expect_equal(data(server), ["kept"])


@test
def reads_refuse_such_an_id_unless_its_actor_exists(folder):
    server = Server(folder, "--actor-id", "7")
    server.produce_lines("/n", ["today"] * 2020)  # a subscription cannot start in the future
    server.weir("subscriptions", "create", "s")
    readers = ("consume --from", "consume -s", "consume --until", "last --before")
    durable = ("subscriptions reset s --from", "subscriptions create t --from")
    for command in (*readers, *durable, "consume --subscription u --from"):
        result = server.weir(*command.split(), "2020-11", status=USAGE)
        expect(digits("2020-11") in result.stderr, "the id's digits are not offered", result)
        expect("this node has no events of actor 11" in result.stderr, "a wrong reason", result)
    server.weir("exec", "--subscription", "u", "--from", "2020-11", "--", "true", status=USAGE)
    for command in (*readers, *durable):
        server.weir(*command.split(), "2020-7")
    server.weir("consume", "--until", digits("2020-11"))
    for name in ("from", "until", "before"):
        for text in AMBIGUOUS:
            ask(server, "GET", f"/events?{name}={text}", status=400)
        ask(server, "GET", f"/events?{name}=2020-7")
    ask(server, "POST", "/subscriptions/s/reset?from=2020-11", status=400)


@test
def unclear_parts_are_refused(folder):
    server = Server(folder)
    root = administrator(server)
    (event,) = server.produce("/n", "kept")
    server.weir("subscriptions", "create", "s")
    for query in ("before=", "before", "dry-run=", "before=1d&before=2d", "until=1d", "wait-for="):
        ask(server, "DELETE", f"/events/n?{query}", headers=root, status=400)
    for target in ("/events/n", f"/event/{event}", "/subscriptions/s"):
        ask(server, "DELETE", target, b'{"before":"30d"}', root, status=400)
    server.weir("retention", "set", "/n", "--age", "365d", "--age", "1ms", "--yes", status=USAGE)
    server.weir("rm", "--wait", event, "-n", "/n", "--yes", status=USAGE)
    server.weir("subscriptions", "show", "s")
    expect_equal(data(server), ["kept"])


@test
def the_answer_says_how_the_request_was_read(folder):
    server = Server(folder)
    root = administrator(server)
    ids = server.produce("/n", "1", "2")
    time = "2020-11-01T00:00:00.000Z"
    read = {"namespace": "/n", "id": None, "before_id": None, "before_time": time, "now": False}
    read.update(dry_run=True, removal=None)
    for answer in (
        as_json(server, "rm", "-n", "/n", "--before", time, "--dry-run"),
        ask(server, "DELETE", f"/events/n?before={time}&dry-run", headers=root).json(),
    ):
        expect_equal({key: answer[key] for key in read}, read)
    answer = ask(server, "DELETE", f"/event/{ids[0]}", headers=root).json()
    expect_equal((answer["id"], answer["namespace"], answer["dry_run"]), (ids[0], None, False))
    expect_equal([answer["removal"]], [e["id"] for e in server.events("-n", "/$weir/removals")])


@test
def waiting_for_an_erasure_removes_nothing_more(folder):
    secret = "Zq8kT3vXw1LmP0aR7yNc"
    with Cluster(folder, 3) as cluster:
        root = administrator(cluster[1])
        cluster[1].produce("/user", secret)
        cluster.wait_equal()
        cluster[3].stop()
        removal = as_json(cluster[1], "rm", "-n", "/user", "--yes", status=NOT_REACHED)["removal"]
        (newer,) = cluster[1].produce("/user", "newer")
        ask(cluster[2], "POST", f"/erasures/{removal}", status=401)
        ask(cluster[2], "POST", f"/erasures/{removal}", headers=root, status=204)
        expect(not holds_bytes(cluster[2], secret), "the bytes are still at node 2")
        cluster[1].weir("rm", "--wait", newer, status=NOT_FOUND)
        hosts = f"127.0.0.1:{cluster[3].port},127.0.0.1:{cluster[2].port}"
        cluster[3].weir("rm", "--wait", removal, "-H", hosts, status=3)  # cannot connect
        cluster[1].stop()
        cluster[2].stop()
        cluster[3].start()
        late = cluster[3].weir("rm", "--wait", removal, "--wait-timeout", "100ms", status=None)
        expect(late.status != 0 and "has not reached" in late.stderr, "a false success", late)
        expect(holds_bytes(cluster[3], secret), "the test cannot see the bytes")
        waiting = cluster[3].weir_start("rm", "--wait", removal, "--wait-timeout", "10m")
        cluster[1].start()
        cluster[2].start()
        expect_equal(waiting.wait(60), 0, "exit status of the wait")
        expect(not holds_bytes(cluster[3], secret), "the bytes are still at node 3")
        answer = as_json(cluster[1], "rm", "--wait", removal)
        expect_equal(answer, {"removal": removal, "erased": True})
        expect(not holds_bytes(cluster[1], secret), "the bytes are still at node 1")
        expect_equal(data(cluster[1]), ["newer"])


def fast_clock(folder):
    """The environment of a process whose clock is half an hour ahead."""
    env = adjustable_env(folder)
    set_clock_offset(env, 1800)
    return env


@test
def a_relative_time_at_a_node_with_a_fast_clock_removes_nothing(folder):
    with Cluster(folder, 2) as cluster:
        root = administrator(cluster[1])
        cluster[1].produce("/n", "fresh")
        cluster.wait_equal()
        cluster[2].stop()
        cluster[2].env = {**cluster[2].env, **fast_clock(folder)}
        cluster[2].start()
        cluster.wait_ready()
        said = ask(cluster[2], "DELETE", "/events/n?before=10m", headers=root, status=400)
        expect("s ahead of" in said.json()["detail"], "no cause", said)
        ask(cluster[1], "DELETE", "/events/n?before=10m", headers=root)
        expect_equal(data(cluster[1]), ["fresh"])


@test
def a_relative_time_from_a_fast_clock_removes_nothing(folder):
    fast = fast_clock(folder)
    server = Server(folder)
    server.produce("/n", "fresh")
    for time in ("10m", "1h", "now", "today"):
        said = server.weir("rm", "-n", "/n", "--before", time, "--yes", env=fast, status=None)
        expect(said.status != 0 and "s ahead of" in said.stderr, "the clock is trusted", said)
    server.weir("rm", "-n", "/n", "--before", "2020-11-21", "--yes", env=fast)
    server.weir("rm", "-n", "/n", "--before", "10m", "--yes")
    expect_equal(data(server), ["fresh"])


@test
def a_node_that_lags_does_not_claim_a_removal_by_time(folder):
    with Cluster(folder, 2) as cluster:
        cluster[2].produce("/n", "held by both")
        cluster.wait_equal()
        cluster[1].stop()
        cluster[2].produce("/n", "held by one")
        cluster[1].env = {**cluster[1].env, "WEIR_DISK_RESERVE_MB": str(1 << 30)}
        cluster[1].start()
        command = ("rm", "-n", "/n", "--before", "now")
        wait_until(
            lambda: '"at_least":true'
            in cluster[1].weir(*command, "--dry-run", "--json", status=None).stdout,
            "the full node knows that it lags",
        )
        said = cluster[1].weir(*command, "--yes", status=None)
        expect(said.status != 0 and "at another node" in said.stderr, "a false success", said)
        expect_equal(data(cluster[1]), [])
        cluster[2].weir(*command, "--yes", status=None)
        expect_equal(data(cluster[2]), [])


def related(answer):
    return [[policy["pattern"] for policy in answer[key]] for key in ("cuts_short", "cut_short_by")]


@test
def a_policy_shows_what_it_replaces_and_cuts_short(folder):
    server = Server(folder)
    server.weir("retention", "set", "/logs/audit/**", "--age", "365d", "--yes")
    server.weir("retention", "set", "/logs/debug/**", "--age", "1h", "--yes")
    server.weir("retention", "set", "/other/**", "--age", "365d", "--yes")
    server.weir("retention", "set", "/logs/**", "--age", "400d", "--bytes", "10G", "--yes")
    command = ("retention", "set", "/logs/**", "--age", "1d")
    answer = as_json(server, *command, "--dry-run")
    expect_equal(related(answer), [["/logs/audit/**"], ["/logs/debug/**"]])
    expect_equal((answer["policy"]["age_ms"], answer["replaces"]["bytes"]), (DAY_MS, 10 << 30))
    expect_equal((answer["blobs"], answer["programs"]), (None, None))
    for text in (
        server.weir(*command, status=USAGE).stderr,
        server.weir(*command, "--dry-run").stdout,
        server.weir(*command, "--yes").stdout,
    ):
        for part in (
            "events for 1 day\n",
            "replaces the policy of /logs/** (keep events for 400 days, at most 10 GiB in all)",
            "cuts short the policy of /logs/audit/** (keep events for 365 days)",
            "cut short by the policy of /logs/debug/** (keep events for 1 hour)",
        ):
            expect(part in text and "/other" not in text, f"{part!r} is missing", text)
    answer = as_json(server, "retention", "set", "/logs/app", "--age", "30d", "--yes")
    expect_equal((related(answer), answer["replaces"]), ([[], ["/logs/**"]], None))


@test
def a_policy_names_blobs_and_programs(folder):
    server = Server(folder)
    server.weir("blob", "put", "-", stdin="content")
    server.produce("/programs/resize", "a version")
    command = ("retention", "set", "**", "--age", "1d", "--dry-run")
    answer = as_json(server, *command)
    expect_equal([answer["blobs"], answer["programs"]], [{"count": 1, "at_least": False}] * 2)
    text = server.weir(*command).stdout
    expect("blobs (1 stored now)" in text and "programs (1 stored now)" in text, "no lines", text)


@test
def a_policy_names_the_positions_of_links(folder):
    server = Server(folder)
    server.produce("/.links/shop", "a position")
    options = ("--age", "1d", "--dry-run")
    for pattern in ("/.links/*", "/.links/shop"):
        answer = as_json(server, "retention", "set", pattern, *options)
        expect_equal(answer["links"], {"count": 1, "at_least": False}, pattern)
    text = server.weir("retention", "set", "/.links/*", *options).stdout
    expect("links (1 stored now)" in text and "/.links" in text, "no warning", text)
    for pattern in ("**", "/**", "/*/*", "/sales/**"):
        expect_equal(as_json(server, "retention", "set", pattern, *options)["links"], None, pattern)


if __name__ == "__main__":
    main()
