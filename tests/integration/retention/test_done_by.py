#!/usr/bin/env python3
"""Queues and removals: `--done-by`, and what happens when unfinished jobs are removed."""

import base64
import json
import random

from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.metrics import scrape, wait_for
from harness.resp_client import Resp
from harness.weir_test import CLI, Server, expect, expect_equal, main, slow_test, test, wait_until

USAGE = 2
RECORDS = "/$weir/subscriptions/mail"
REMOVED = "weir_unfinished_events_removed_total"


def create(node, name, *options, pattern="/jobs/**"):
    timing = ("--checkpoint-after", "50ms", "--ack-wait", "10m")
    node.weir("subscriptions", "create", name, "-n", pattern, *timing, *options)


def take(node, name, limit=100, wait="10s"):
    """Returns the leases by the data of their events."""
    answer = post(node, f"/subscriptions/{name}/next?limit={limit}&wait={wait}", status=200).json()
    return {event["data"]: event["lease"] for event in answer["events"]}


def settle(node, name, verb, leases):
    post(node, f"/subscriptions/{name}/{verb}", json.dumps({"leases": list(leases)}), status=200)


def finish(node, name, *data):
    """Acknowledges these jobs. Returns the leases of the others that it got."""
    leases = {}
    while not set(data) <= set(leases):
        more = take(node, name)
        expect(more, f"{name} gets no more jobs", leases)
        leases |= more
    settle(node, name, "ack", [leases.pop(text) for text in data])
    return leases


def data(node, pattern="/jobs/**"):
    return [event["data"] for event in node.events("-n", pattern)]


def wait_left(node, *left):
    wait_until(lambda: data(node) == list(left), f"only {left} to be left")


def set_policy(node, *options, pattern="/jobs/**", **more):
    return node.weir("retention", "set", pattern, "--yes", *options, **more)


def show(node, name):
    return node.weir("subscriptions", "show", name, "--output", "json").json_lines()[0]


def wait_for_keeper(node):
    """Waits until another policy has removed events in three rounds, one after the other."""
    set_policy(node, "--last", "1", pattern="/clock")
    for _ in range(3):
        node.produce("/clock", "old", "new")
        wait_until(lambda: data(node, "/clock") == ["new"], "a round of the keeper")


def work(node, name, *options, seconds=20):
    arguments = ("--subscription", name, "--stop-when-empty", "--on-gone", "fail", *options)
    return node.weir("consume", "--output", "raw", *arguments, seconds=seconds).lines


# --- Finished jobs -------------------------------------------------------------------------------


@test
def a_job_goes_when_all_have_finished_it_also_above_a_stuck_one(folder):
    server = Server(folder)
    create(server, "mail")
    create(server, "audit", pattern="**")
    server.produce("/jobs/a", "1", "2", "3", "4", "5")
    server.produce("/other", "x")
    mail = finish(server, "mail", "1", "3", "4", "5")
    audit = finish(server, "audit", "1", "2", "3", "5")

    def would_remove():
        options = ("--done-by", "mail,audit", "--dry-run", "--output", "json")
        return set_policy(server, *options).json_lines()[0]["events"]

    wait_until(lambda: would_remove() == 3, "the checkpoints")
    said = set_policy(server, "--done-by", "mail,audit").stdout
    expect("keep events until they are done by mail and audit" in said, "the answer", said)
    wait_left(server, "2", "4")
    settle(server, "audit", "ack", [audit["4"]])
    wait_left(server, "2")
    server.kill()
    server.start()
    for name, lease in ("mail", mail["2"]), ("audit", audit["x"]):
        # The lease has survived the crash if it was a second old.
        post(server, f"/subscriptions/{name}/return?lease={lease}", status=None)
    server.produce("/jobs/b", "6")
    expect_equal(work(server, "mail"), ["2", "6"], "the jobs of a consumer that fails at a notice")
    wait_left(server, "6")
    expect_equal(work(server, "audit"), ["x", "6"])
    wait_left(server)
    expect_equal((data(server, "/other"), scrape(server)[REMOVED]), (["x"], 0))


@test
def a_subscription_that_is_not_named_is_warned_of(folder):
    server = Server(folder)
    create(server, "z1")
    create(server, "z2")
    create(server, "other", pattern="/other")
    create(server, "transient", "--transient")
    words = ("retention", "set", "/jobs/**", "--done-by", "z1", "--dry-run")
    expect_equal(server.weir(*words, "--output", "json").json_lines()[0]["not_named"], ["z2"])
    for result in (server.weir(*words), set_policy(server, "--done-by", "z1")):
        expect("not wait for the subscription z2," in result.stdout, "no warning", result)
    server.produce("/jobs/a", "1")
    finish(server, "z1", "1")
    server.process.stderr.wait_line("z2.*name this subscription in its --done-by")


@test
def the_warning_does_not_suggest_done_by_for_a_redis_group(folder):
    server = Server(folder)
    redis = Resp(server.port)
    redis.call("XGROUP", "CREATE", "/jobs/a", "g", "$", "MKSTREAM")
    for _ in range(2):
        redis.call("XADD", "/jobs/a", "*", "f", "v")
    set_policy(server, "--last", "1")
    warning = server.process.stderr.wait_line("had not finished: .*").group(0)
    expect("policy's limit" in warning and "--done-by" not in warning, "wrong advice", warning)


@test
def keep_delays_the_removal_and_parked_copies_stay(folder):
    server = Server(folder)
    create(server, "mail", "--attempts", "1")
    server.produce("/jobs/a", "good", "bad")
    settle(server, "mail", "nack", finish(server, "mail", "good").values())
    waiting = 'weir_subscription_parked_waiting_events{subscription="mail"}'
    wait_for(server, {waiting: 1})
    set_policy(server, "--done-by", "mail", "--keep", "1h")
    wait_for_keeper(server)
    expect_equal(data(server), ["good", "bad"])
    set_policy(server, "--done-by", "mail", "--keep", "1s")
    wait_left(server)
    server.weir("rm", "--namespace", "/clock", "--now", "--yes")  # looks for copies to erase
    expect_equal(data(server, "/$weir/parked/*"), ["bad"])
    refusal = set_policy(server, "--done-by", "mail", pattern="/$weir/parked/*", status=None)
    expect(refusal.status != 0 and "never takes parked" in refusal.stderr, "no refusal", refusal)
    server.weir("rm", "--namespace", "/$weir/parked/mail", "--yes")
    wait_for(server, {waiting: 0})


@test
def nothing_goes_by_an_unfit_subscription_and_the_list_says_why(folder):
    server = Server(folder)
    server.produce("/jobs/a", "1")
    create(server, "fit", "--from", "end")
    create(server, "narrow", "--from", "end", pattern="/jobs/b")
    create(server, "transient", "--transient", "--from", "end")
    create(server, "picky", "--attr", "a=b", "--from", "end")
    with server.connect() as redis:
        words = b"XGROUP CREATE jobs g $ MKSTREAM".split()
        redis.sendall(b"*6\r\n" + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
        expect_equal(redis.recv(100), b"+OK\r\n")
    obstacles = {
        "missing": "does not exist",
        "narrow": "neither the policy's pattern",
        "transient": "is transient",
        "picky": "by attribute",
        "g@jobs": "Redis group",
    }
    for name, words in obstacles.items():
        said = set_policy(server, "--done-by", f"fit,{name}").stdout
        listed = server.weir("retention", "list").stdout
        policy = ask(server, "GET", "/retention?namespace=/jobs/a").json()
        expect_equal((policy["done_by"], policy["keep_ms"]), (["fit", name], None))
        for text in (said, listed, policy["obstacle"]):
            expect(words in text and name in text, "the obstacle is not named", text)
    wait_for_keeper(server)
    expect_equal(data(server), ["1"])
    set_policy(server, "--done-by", "fit")
    wait_left(server)


@test
def a_reset_keeps_the_jobs_until_they_are_finished_again(folder):
    server = Server(folder)
    create(server, "mail")
    server.produce("/jobs/a", "1", "2")
    work(server, "mail")
    post(server, "/subscriptions/mail/reset?from=beginning", status=200)
    set_policy(server, "--done-by", "mail")
    finish(server, "mail", "2")
    wait_left(server, "1")


@test
def a_start_in_the_future_takes_only_the_events_that_exist(folder):
    with Cluster(folder, 2) as cluster:
        server = cluster[1]
        create(server, "mail")
        cluster[2].produce("/jobs/a", "1")
        cluster.wait_equal()
        cluster[2].stop()  # so the start cannot be checked
        server.weir("subscriptions", "reset", "mail", "--from", f"@{10**15}.2")
        cluster[2].start()
        cluster.wait_ready()
        set_policy(server, "--done-by", "mail")
        wait_left(server)
        post(server, "/subscriptions/mail/reset?from=end", status=200)
        cluster.wait_equal()
        cluster[2].produce("/jobs/a", "2")
        cluster.wait_equal()
        wait_for_keeper(server)
        expect_equal(work(server, "mail"), ["2"])


@test
def late_jobs_of_an_absent_member_stay_until_they_are_finished(folder):
    with Cluster(folder, 2) as cluster:
        create(cluster[1], "mail")
        set_policy(cluster[1], "--done-by", "mail")
        cluster.wait_equal()
        cluster[1].stop()
        cluster[2].produce("/jobs/a", "late")
        cluster[2].stop()
        cluster[1].start()
        wait_until(cluster[1].may_produce, "the node to accept events", 30)
        cluster[1].produce("/jobs/a", "done")
        finish(cluster[1], "mail", "done")
        wait_for_keeper(cluster[1])
        expect_equal(data(cluster[1]), ["done"], "the jobs of a node whose disk may be reverted")
        cluster[2].start()
        for node in cluster.nodes.values():
            wait_until(lambda: data(node) == ["late"], "the finished job to go", 30)
        expect_equal(work(cluster[2], "mail"), ["late"])
        wait_left(cluster[1])


@test
def a_coordinator_that_lacks_the_checkpoint_gives_no_notice_of_finished_jobs(folder):
    with Cluster(folder, 3) as cluster:
        late = cluster[3]
        create(cluster[1], "mail")
        cluster[1].produce("/jobs/a", "done")
        cluster.wait_equal()
        late.stop()
        cluster[2].stop()
        # The checkpoint follows large events in one strand, and another strand has the removal.
        ballast = base64.b64encode(random.Random(1).randbytes(250_000))
        for _ in range(24):
            post(cluster[1], "/events/ballast", ballast)
        expect_equal(work(cluster[1], "mail"), ["done"])
        wait_until(lambda: len(cluster[1].events("-n", RECORDS)) > 1, "the checkpoint")
        cluster[2].start()
        wait_until(lambda: cluster[2].cursor() == cluster[1].cursor(), "equal logs", 30)
        cluster[1].stop()
        set_policy(cluster[2], "--done-by", "mail")
        wait_left(cluster[2])
        cluster.proxy.rule(2, 3, bytes_per_second=400_000)
        late.start()
        wait_until(lambda: data(late) == [], "the removal", 60)
        cluster[2].kill()
        expect_equal(len(late.events("-n", RECORDS)), 1, "without checkpoints")
        late.restart()
        wait_until(late.may_produce, "the node to accept events", 30)
        late.produce("/jobs/a", "new")
        expect_equal(show(late, "mail").get("gone"), None)
        # The node holds the policy back for 32 s, because only unreachable members' events wait.
        expect_equal(work(late, "mail", seconds=60), ["new"])


@test
def jobs_that_another_limit_takes_beside_done_by_get_a_notice(folder):
    node = Server(folder)
    create(node, "mail")
    node.produce("/jobs/a", "done", "lost")
    finish(node, "mail", "done")
    set_policy(node, "--done-by", "mail", "--age", "1s")
    wait_until(lambda: show(node, "mail").get("gone"), "the notice")


@test
def wrong_policies_are_refused(folder):
    server = Server(folder)
    for options in (
        ("--keep", "1d"),
        ("--age", "1d", "--keep-after-done", "1d"),
        ("--age", "1d", "--keep", "1d"),
        ("--done-by", "a,"),
        ("--done-by", "a/b"),
        ("--done-by", ",".join("abcdefghijklmnopq")),
    ):
        set_policy(server, *options, status=USAGE)
    names = ["a,b", *(letter * 200 for letter in "bcdefghijklmnop")]
    set_policy(server, "--done-by", "a\\,b", "--done-by", ",".join(names[1:]), "--keep", "1d")
    [policy] = server.weir("retention", "list", "--output", "json").json_lines()
    expect_equal((policy["done_by"], policy["keep_ms"]), (names, 86400000))


@test
def keep_after_done_holds_a_finished_job_whatever_its_age(folder: str) -> None:
    server = Server(folder)
    create(server, "mail")
    server.produce("/jobs/a", "1", "2")
    limits = ("--done-by", "mail", "--keep-after-done", "1h", "--keep", "1ms")
    said = set_policy(server, *limits).stdout
    expect("by mail, then for 1 hour more, and until they are 1 milli" in said, "the answer", said)
    finish(server, "mail", "1")
    wait_for_keeper(server)
    expect_equal(data(server), ["1", "2"])
    admin = {"Authorization": f"Bearer {server.weir('access', 'add', 'a', '--admin').lines[0]}"}
    ask(server, "PUT", "/retention?pattern=/jobs/**&done-by=mail&keep-after-done=200ms", b"", admin)
    wait_left(server, "2")
    listed = server.weir("retention", "list", "--output", "json").json_lines()[-1]
    expect_equal(listed["keep_after_done_ms"], 200)
    expect_equal(ask(server, "GET", "/retention?namespace=/jobs/a").json(), listed)


# --- Unfinished jobs -----------------------------------------------------------------------------


@test
def jobs_that_a_policy_takes_unfinished_are_counted_and_logged(folder):
    server = Server(folder)
    create(server, "mail", pattern="/jobs/mail")
    create(server, "idle", pattern="/jobs/none")
    create(server, "picky", "--attr", "a=b")
    create(server, "quick")
    server.produce_lines("/jobs/mail", map(str, range(10)))
    work(server, "mail")
    server.produce_lines("/jobs/mail", map(str, range(50)))
    server.produce_lines("/jobs/other", map(str, range(7)))
    work(server, "quick")
    server.restart()
    expect_equal(scrape(server)[REMOVED], 0)
    set_policy(server, "--age", "1ms", pattern="**")
    server.process.stderr.wait_line(r'removed 50 events of \*\* that the subscription "mail" had')
    expect_equal(scrape(server)[REMOVED], 50)
    server.weir("retention", "delete", "**")
    server.produce("/jobs/mail", "1", "2", "3")
    set_policy(server, "--last", "1")
    wait_for(server, {REMOVED: 50 + 2 * 2})


@test
def the_next_job_of_a_key_comes_when_a_delayed_one_is_removed(folder):
    server = Server(folder)
    create(server, "mail", "--group-key", "namespace")
    first, _ = server.produce("/jobs/a", "1", "2")
    settle(server, "mail", "nack?delay=1h", take(server, "mail", limit=1).values())
    expect_equal(take(server, "mail", wait="0s"), {})
    server.weir("rm", first, "--yes")
    leases = take(server, "mail") or take(server, "mail")  # the notice may come alone
    expect_equal(list(leases), ["2"])
    settle(server, "mail", "nack?delay=1h", leases.values())
    third, _ = server.produce("/jobs/a", "3"), server.produce("/jobs/b", "other")
    consumer = server.weir_start("consume", "--subscription", "mail", "--output", "raw")
    consumer.stdout.wait_line("other")
    server.weir("rm", "--namespace", "/jobs/a", "--before", third[0], "--yes")
    consumer.stdout.wait_line("3")


@test
def removed_jobs_leave_the_lag_and_let_a_consumer_stop(folder):
    server = Server(folder)
    create(server, "mail", "--group-key", "namespace")
    server.produce("/jobs/a", "delayed", "waits", "waits too")
    settle(server, "mail", "nack?delay=1h", take(server, "mail", limit=1).values())
    server.produce("/jobs/b", "other")
    options = ("--subscription", "mail", "--stop-when-empty", "--output", "raw")
    consumer = server.weir_start("consume", *options)
    consumer.stdout.wait_line("other")
    wait_until(lambda: show(server, "mail")["lag_events"] == 3, "the lag")
    server.weir("rm", "--namespace", "/jobs/a", "--yes")
    expect_equal(consumer.wait(), 0)
    expect_equal(show(server, "mail")["lag_events"], 0)


@test
def a_job_that_is_removed_in_flight_and_then_refused_frees_its_key(folder):
    server = Server(folder)
    create(server, "mail", "--group-key", "namespace")
    first, _ = server.produce("/jobs/a", "1", "2")
    script = f'read job; echo "$job"; [ "$job" = 2 ] && exit; {CLI} rm {first} --yes -q >&2; exit 1'
    options = ("--subscription", "mail", "--stop-when-empty", "--retry-delay", "1h")
    expect_equal(server.weir("exec", *options, "--", "sh", "-c", script).lines, ["1", "2"])


@test
def a_subscription_at_its_limit_of_open_jobs_says_so(folder):
    server = Server(folder)
    create(server, "mail")
    server.produce_lines("/jobs/a", map(str, range(65537)))
    limit = 'weir_subscription_at_open_limit{subscription="mail"}'
    wait_for(server, {limit: 0})
    while leases := take(server, "mail", limit=1000, wait="0s"):
        settle(server, "mail", "nack?delay=1h", leases.values())
    wait_for(server, {limit: 1})
    expect(show(server, "mail")["at_open_limit"], "the JSON does not say so")
    shown = server.weir("subscriptions", "show", "mail").stdout
    expect("stopped      at its limit of 65536" in shown, "`show` does not say so", shown)
    server.weir("rm", "--namespace", "/jobs/a", "--yes")
    wait_for(server, {limit: 0})


# --- Parked and retried jobs ---------------------------------------------------------------------


def parked(node):
    return node.events("-n", "/$weir/parked/mail")


@test
def a_policy_for_the_neighbours_of_a_retried_job_leaves_it_alone(folder):
    server = Server(folder)
    create(server, "mail", "--attempts", "1")
    server.produce("/jobs/a", "retried")
    settle(server, "mail", "nack", take(server, "mail").values())
    wait_until(lambda: parked(server), "the job is parked")
    wait_until(lambda: show(server, "mail")["lag_events"] == 0, "it counts as done")
    server.produce("/jobs/b", "before")
    server.weir("subscriptions", "retry", "mail")
    server.produce("/jobs/z", "removed", "kept")
    leases = {}
    wait_until(lambda: leases.update(take(server, "mail")) or len(leases) == 4, "all are read")
    settle(server, "mail", "return", leases.values())
    set_policy(server, "--last", "1", pattern="/jobs/z")
    wait_until(lambda: show(server, "mail")["lag_events"] <= 3, "the removal is noticed")
    expect_equal(show(server, "mail")["acknowledged"], 0, "acknowledged jobs")
    expect_equal(sorted(take(server, "mail")), ["before", "kept", "retried"])


@slow_test
def a_job_that_a_retired_node_has_parked_is_stored_again(folder):
    with Cluster(folder, 3) as cluster:
        create(cluster[1], "mail", "--attempts", "1")
        set_policy(cluster[1], "--done-by", "mail")
        cluster[1].produce("/jobs/a", "parked")
        cluster.wait_equal()
        cluster.proxy.part([1], [2, 3])
        settle(cluster[3], "mail", "nack", take(cluster[3], "mail").values())
        for number in (2, 3):
            wait_until(lambda n=number: parked(cluster[n]) and not data(cluster[n]), "parking", 30)
        retired = int(parked(cluster[3])[0]["id"][-5:])
        other = cluster[5 - retired]
        cluster[retired].kill()
        other.stop()
        cluster[1].weir("cluster", "retire", str(retired), "--force", "--yes", seconds=40)
        cluster.proxy.rejoin()
        other.start()
        wait_until(lambda: parked(cluster[1]), "the parked copy is stored again", 40)
        cluster[1].weir("subscriptions", "retry", "mail")
        expect_equal(list(take(cluster[1], "mail")), ["parked"])


if __name__ == "__main__":
    main()
