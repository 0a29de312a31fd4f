#!/usr/bin/env python3
"""The nodes' view of followers: kinds, states, reports, stored notes, rights and metrics."""

import json
import os
import shutil
import signal
import time
from typing import Any

from harness.cluster import Cluster, damage_tables, secret_env
from harness.http_requests import ask, post
from harness.metrics import scrape, wait_for
from harness.resp_client import Resp
from harness.sick_node import adjustable_env, set_clock_offset
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

Row = dict[str, Any]
Headers = dict[str, str] | None

QUICK = "--follower-timeout=1s"
BACKUP = "backup.b.0123abcd"
PROCESSOR = "process.p.0123abcd"
OWNERS = {BACKUP: "backup-0123abcd", PROCESSOR: "processor-0123abcd", "export.a": "archive-1"}
FORGOTTEN = "it has reported a failure: see its log"
LINKS = [f"link.l{i:02}" for i in range(40)]  # enough that every member coordinates some


def create(node: Server, name: str, owner: str | None = None, **options: Any) -> Any:
    options = {"namespace": "/jobs", "from": "beginning", **options}
    if key := owner or OWNERS.get(name):
        options["group_key"] = f"attribute:{key}"
    return ask(node, "PUT", f"/subscriptions/{name}", json.dumps(options), status=201).json()


def report(node: Server, name: str, headers: Headers = None, status: int = 200, **body: Any) -> Row:
    row: Row = post(node, f"/followers/{name}/report", json.dumps(body), headers, status).json()
    return row


def rows(node: Server, headers: Headers = None) -> dict[str, Row]:
    page = ask(node, "GET", "/followers", None, headers).json()
    return {row["name"]: row for row in page["followers"]}


def column(node: Server, key: str) -> Row:
    return {name: row[key] for name, row in rows(node).items()}


def has(row: Row, **wanted: Any) -> bool:
    return wanted.items() <= row.items()


def expect_row(row: Row, **wanted: Any) -> None:
    expect(has(row, **wanted), f"expected {wanted}", row)


def wait_row(node: Server, name: str, **wanted: Any) -> None:
    wait_until(lambda: has(rows(node)[name], **wanted), f"{name} with {wanted}", 20)


def wait_quiet(node: Server, name: str, ms: int) -> None:
    wait_until(lambda: rows(node)[name]["heard_ago_ms"] > ms, f"{ms} ms without {name}")


def take(node: Server, name: str) -> str:
    """Leases one job, and returns the body that settles it."""
    [event] = post(node, f"/subscriptions/{name}/next?wait=10s", status=200).json()["events"]
    return json.dumps({"leases": [event["lease"]]})


@test
def kinds_are_told_by_name_and_owner_and_listed_in_pages(folder: str) -> None:
    server = Server(folder)
    expect_equal(ask(server, "GET", "/followers").json(), {"followers": [], "next": None})
    kinds = {BACKUP: "backup", PROCESSOR: "processor", "export.a": "archive", "link.a": "link"}
    kinds |= {"backup.mine": "worker", "export.mine": "worker"}
    for name in kinds:
        create(server, name)
    create(server, "process.mine", "processor-id")
    create(server, "link.halted", "link-halted")
    kinds |= {"process.mine": "worker", "link.halted": "link"}
    expect_equal(column(server, "kind"), kinds)
    expect_row(rows(server)["link.halted"], state="stuck", stalled=True)
    first = ask(server, "GET", "/followers?limit=4").json()
    second = ask(server, "GET", f"/followers?limit=4&after={first['next']}").json()
    expect_equal([row["name"] for row in first["followers"] + second["followers"]], sorted(kinds))
    expect_equal(second["next"], None)
    for query in ("limit=0", "limit=101", "after=a/b", "colour=red"):
        ask(server, "GET", f"/followers?{query}", status=400)


@test
def reports_set_the_state_and_a_deletion_forgets_it(folder: str) -> None:
    server = Server(folder)
    server.produce("/jobs", "1", "2")
    report(server, BACKUP, status=404)
    create(server, BACKUP)
    expect_row(rows(server)[BACKUP], state="unknown", heard_ago_ms=None, lag_events=2, parked=0)
    answer = report(server, BACKUP, reason=None, ended=False)
    expect_row(answer, state="ok", reason=None, lag_events=None, report_every_ms=15000)
    answer = report(server, BACKUP, reason='"\n\x1b' + "ä" * 9000)
    expect_row(answer, state="stuck", stalled=True, reason='"  ' + "ä" * 238)
    wait_for(server, {f'weir_follower_stalled{{subscription="{BACKUP}",kind="backup"}}': 1})
    expect_row(report(server, BACKUP, ended=True), state="away", stalled=False, reason=None)
    expect_row(rows(server)[BACKUP], lag_events=2)
    report(server, BACKUP, status=400, colour="red")
    ask(server, "DELETE", f"/subscriptions/{BACKUP}", status=204)
    create(server, BACKUP)
    expect_row(rows(server)[BACKUP], state="unknown")
    create(server, "mail")
    report(server, "mail", status=400)


@test
def silence_failure_and_end_outlast_a_reset_and_a_restart(folder: str) -> None:
    server = Server(folder, QUICK)
    for name in (BACKUP, PROCESSOR, "link.ended", "link.old"):
        create(server, name)
    report(server, "link.ended")
    report(server, "link.ended", ended=True)
    report(server, PROCESSOR, reason="KeyError")
    report(server, BACKUP)
    post(server, f"/subscriptions/{BACKUP}/reset?from=end", status=200)
    wait_quiet(server, BACKUP, 2000)
    states = {BACKUP: "silent", PROCESSOR: "stuck", "link.ended": "away", "link.old": "unknown"}
    expect_equal(column(server, "state"), states)
    server.options = []
    server.restart()
    expect_equal(column(server, "state"), states)
    expect_row(rows(server)[PROCESSOR], reason=FORGOTTEN)
    silence = f'weir_follower_silence_seconds{{subscription="{BACKUP}",kind="backup"}}'
    expect(2 <= scrape(server)[silence] < 600, "the time of the last report is lost")
    expect_row(report(server, BACKUP), state="ok")


@test
def a_follower_that_dies_with_its_node_is_silent_only_after_the_timeout(folder: str) -> None:
    server = Server(folder)
    create(server, BACKUP)
    report(server, BACKUP)
    server.restart()
    expect_row(rows(server)[BACKUP], state="unknown", stalled=False)
    server.options = [QUICK]
    server.restart()
    wait_row(server, BACKUP, state="silent", heard_ago_ms=None)


@test
def a_full_node_keeps_reports_and_positions(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        server = Server(disk, QUICK)
        create(server, BACKUP)
        server.produce("/jobs", "1", "2")
        fill_with_file(server, disk)
        report(server, BACKUP, reason="no store")
        wait_quiet(server, BACKUP, 1500)
        server.restart()
        expect_row(rows(server)[BACKUP], state="stuck", reason=FORGOTTEN, lag_events=2)


@test
def steady_followers_write_nothing(folder: str) -> None:
    server = Server(folder)
    create(server, BACKUP)

    def count_notes() -> int:
        server.produce("/other", "is stored after all earlier notes")
        return len(server.events("-n", f"/$weir/subscriptions/{BACKUP}")) - 1

    for _ in range(20):
        report(server, BACKUP)
    expect_equal(count_notes(), 1)
    for attempt in range(20):
        report(server, BACKUP, reason=f"attempt {attempt}")
    expect_equal(count_notes(), 2)
    server.options = [QUICK]
    server.restart()
    report(server, BACKUP)
    wait_quiet(server, BACKUP, 2000)
    count_notes()
    cursor = server.status()["cursor"]
    wait_quiet(server, BACKUP, rows(server)[BACKUP]["heard_ago_ms"] + 1200)
    expect_equal(server.status()["cursor"], cursor, "the cursor beside a dead follower")


@test
def a_worker_is_silent_only_while_a_job_waits_for_it(folder: str) -> None:
    server = Server(folder, QUICK)
    create(server, "mail", ack_wait="10m")
    expect_row(rows(server)["mail"], state="away", heard_ago_ms=None, lag_events=0, lag_ms=0)
    server.produce("/jobs", "1")
    wait_row(server, "mail", state="silent", stalled=True, lag_events=1)
    wait_for(server, {'weir_follower_stalled{subscription="mail",kind="worker"}': 1})
    lease = take(server, "mail")
    wait_quiet(server, "mail", 1200)
    expect_row(rows(server)["mail"], state="ok", lag_events=1)
    post(server, "/subscriptions/mail/ack", lease, status=200)
    wait_row(server, "mail", state="away", lag_events=0)
    worker = server.weir_start("consume", "--subscription", "mail")
    wait_row(server, "mail", state="ok", heard_ago_ms=0, consumers=1)
    worker.kill()
    wait_row(server, "mail", state="away", consumers=0)
    server.produce("/jobs", "2")
    wait_row(server, "mail", state="silent")


@test
def the_delay_of_a_nack_does_not_count_as_waiting(folder: str) -> None:
    env = adjustable_env(folder)
    server = Server(folder, QUICK, env=env)
    create(server, "mail")
    create(server, "keyed", group_key="namespace", namespace="/keyed/*")
    server.produce("/jobs", "1")
    server.produce("/keyed/a", "1", "waits for the first")
    for name in "mail", "keyed":
        post(server, f"/subscriptions/{name}/nack?delay=1h", take(server, name), status=200)
    set_clock_offset(env, 1000)
    wait_quiet(server, "keyed", 1500)
    expect_equal(column(server, "state"), {"keyed": "away", "mail": "away"})
    server.restart()  # leaves only the checkpoint
    expect_equal(column(server, "state"), {"keyed": "away", "mail": "away"})
    server.produce("/keyed/b", "3")
    wait_row(server, "keyed", state="silent")
    wait_for(server, {'weir_follower_stalled{subscription="mail",kind="worker"}': 0})
    set_clock_offset(env, 5000)
    wait_row(server, "mail", state="silent")
    set_clock_offset(env, 1000)
    post(server, "/subscriptions/mail/next", status=None)  # opens the group again
    expect_row(rows(server)["mail"], stalled=False)
    server.produce("/jobs", "2")
    wait_row(server, "mail", state="silent")


def refuse(node: Server, name: str, reason: str) -> None:
    body = json.loads(take(node, name)) | {"reason": reason}
    post(node, f"/subscriptions/{name}/nack", json.dumps(body), status=200)


@test
def a_worker_is_failing_until_a_job_succeeds_or_no_failed_job_is_left(folder: str) -> None:
    server = Server(folder, QUICK)
    names = ("mended", "discarded", "once", "postponing")
    for name in names:
        create(server, name, attempts=10 if name == "postponing" else 1)
    server.produce("/jobs", "1", "2")
    post(server, "/subscriptions/once/ack", take(server, "once"), status=200)
    refuse(server, "once", "a bad job")
    for _ in range(2):
        lease = take(server, "postponing")
        post(server, "/subscriptions/postponing/nack?delay=1h", lease, status=200)
        for name in "mended", "discarded":
            refuse(server, name, '"no"\n\x1b<b>')
    for name in "mended", "discarded":
        wait_row(server, name, state="failing", stalled=True, reason='"no"  <b>', parked=2)
    expect('\n  "no"  <b>\n' in server.weir("followers", "--check", status=1).stdout, "no reason")
    server.restart()
    states = dict(zip(names, ("failing", "failing", "away", "away"), strict=True))
    expect_equal(column(server, "state"), states)
    expect("its jobs fail" in rows(server)["mended"]["reason"], "no reason")
    server.weir("subscriptions", "discard", "discarded", "--yes")
    server.produce("/jobs", "3")
    post(server, "/subscriptions/mended/ack", take(server, "mended"), status=200)
    expect_row(rows(server)["mended"], stalled=False, reason=None, parked=2)
    wait_row(server, "discarded", state="silent", reason=None)
    server.restart()
    expect_row(rows(server)["mended"], state="away")


@test
def a_scheduled_worker_is_away_between_its_runs_until_it_is_behind(folder: str) -> None:
    env = adjustable_env(folder)
    server = Server(folder, QUICK, env=env)
    runs = {"exec": ("--", "true"), "consume": ()}
    for command, words in runs.items():
        create(server, command)
        server.weir(command, "--subscription", command, "--stop-when-empty", *words)
    create(server, "never")
    server.produce("/jobs", "1")
    for _ in range(2):
        wait_row(server, "never", state="silent")
        expect_equal(column(server, "state"), dict.fromkeys(runs, "away") | {"never": "silent"})
        server.restart()
    server.weir("consume", "--subscription", "consume", "--limit", "1")  # not a scheduled run
    server.produce("/jobs", "2")
    wait_row(server, "consume", state="silent")
    set_clock_offset(env, 1000)
    wait_row(server, "exec", state="behind")


@test
def scheduled_runs_without_jobs_write_nothing(folder: str) -> None:
    server = Server(folder)
    create(server, "mail")
    run = ("exec", "--subscription", "mail", "--stop-when-empty", "--", "true")
    server.weir(*run)
    server.restart()
    cursor = server.status()["cursor"]
    for _ in range(3):
        server.weir(*run)
    server.restart()
    expect_equal(server.status()["cursor"], cursor)


@test
def the_states_of_workers_outlast_their_coordinator(folder: str) -> None:
    with Cluster(folder, 3, QUICK) as cluster:
        first, states = cluster[1], {"never": "silent"}
        create(first, "never", namespace="/later")
        first.produce("/jobs", "1", "2")
        for number in range(12):  # enough that every member coordinates some
            name, fails = f"w{number}", number % 2 == 0
            create(first, name, attempts=1, namespace="/jobs" if fails else "/later")
            first.weir("exec", "--subscription", name, "--stop-when-empty", "--", "false")
            states[name] = "failing" if fails else "away"
        first.produce("/later", "1")
        wait_until(lambda: column(cluster[2], "state") == states, "the states", 30)
        expect_row(rows(cluster[3])["w0"], reason="exit status 1")
        first.weir("subscriptions", "delete", "never", "--yes")  # it might be at the lost node
        del states["never"]
        cluster.wait_equal()
        for node in cluster[1], cluster[2]:
            node.kill()
            wait_until(lambda: column(cluster[3], "state") == states, "the same states", 30)


@test
def delayed_jobs_are_counted_with_and_without_an_open_group(folder: str) -> None:
    env = adjustable_env(folder)
    server = Server(folder, env=env)
    create(server, "mail")
    server.produce("/jobs", "1", "2", "3")

    def expect_delayed(count: int) -> None:
        expect_row(ask(server, "GET", "/subscriptions/mail").json(), delayed=count)
        show = ("subscriptions", "show", "mail")
        expect_row(server.weir(*show, "--output", "json").json_lines()[0], delayed=count)
        expect(f"  delayed      {count}" in server.weir(*show).lines, "no count for people")

    expect_delayed(0)
    for delay in "10m", "1h":
        post(server, f"/subscriptions/mail/nack?delay={delay}", take(server, "mail"), status=200)
    expect_delayed(2)
    server.restart()
    expect_delayed(2)
    set_clock_offset(env, 1000)
    expect_delayed(1)
    server.weir("rm", "--namespace", "/jobs", "--yes")
    expect_delayed(0)


def put_position(node: Server, link: str, **members: Any) -> None:
    node.produce(f"/.links/{link}", json.dumps({"source": "s", "cursor": "@", **members}))


@test
def incoming_links_are_judged_by_their_newest_positions(folder: str) -> None:
    env = adjustable_env(folder)
    server = Server(folder, QUICK, env=env)
    create(server, "link.dead")
    create(server, "link.taken.in")
    put_position(server, "dead", stuck="no longer")
    put_position(server, "dead", skipped=3)
    put_position(server, "hourly", heartbeat_ms=3_600_000)
    put_position(server, "stuck", stuck="no\nright", partial="a member is missing")
    put_position(server, "partial", partial="a member is missing")
    put_position(server, "odd", skipped="many")
    for ignored in "connect/kafka", "taken", "x" * 65:
        put_position(server, ignored)
    states = {"link.dead": "unknown", "link.dead.in": "ok", "link.hourly.in": "ok"}
    states |= {"link.odd.in": "stuck", "link.partial.in": "partial", "link.stuck.in": "stuck"}
    states |= {"link.taken.in": "unknown"}
    expect_equal(list(column(server, "state").items()), list(states.items()))
    listed = {row["name"]: row for row in server.weir("followers", "-o", "json").json_lines()}
    expect_row(listed["link.dead.in"], kind="incoming", skipped=3, lag_events=None)
    expect_row(listed["link.stuck.in"], reason="no right", stalled=True)
    expect_row(listed["link.taken.in"], kind="link")
    page = ask(server, "GET", "/followers?limit=2&after=link.dead.in").json()
    expect_equal([row["name"] for row in page["followers"]], ["link.hourly.in", "link.odd.in"])
    set_clock_offset(env, 1000)
    wait_row(server, "link.dead.in", state="silent")
    expect_row(rows(server)["link.hourly.in"], state="ok")
    wait_for(server, {'weir_follower_stalled{subscription="link.dead.in",kind="incoming"}': 1})
    server.options = []
    server.restart()
    expect_row(rows(server)["link.dead.in"], state="unknown", stalled=False)
    server.weir("rm", "--namespace", "/.links/dead", "--yes")
    wait_until(lambda: "link.dead.in" not in rows(server), "the end of the link", 30)


@test
def unreadable_positions_hide_no_other_follower(folder: str) -> None:
    server = Server(folder)
    server.produce_lines("/old", [os.urandom(200).hex() for _ in range(3000)])
    put_position(server, "a")
    create(server, "mail", **{"from": "end"})
    server.restart()
    server.stop()
    damage_tables(os.path.join(server.data, "log"))
    shutil.rmtree(os.path.join(server.data, "index"))  # so the positions are sought in the log
    server.start()
    listed = {row["name"]: row for row in server.weir("followers", "-o", "json").json_lines()}
    expect_equal(sorted(listed), ["link.*.in", "mail"])
    expect_row(listed["link.*.in"], kind="incoming", state="unknown", heard_ago_ms=None)
    expect("/.links" in listed["link.*.in"]["reason"], "no reason", listed)
    expect_equal(sorted(rows(server)), sorted(listed))


@test
def a_site_sees_only_its_own_incoming_link(folder: str) -> None:
    server = Server(folder)
    for link in "a", "b":
        put_position(server, link)
    rights = {"a": ("--link", "a"), "monitor": ("--monitor",)}
    tokens = {name: server.weir("access", "add", name, *rights[name]).lines[0] for name in rights}
    server.weir("access", "on")
    for name, seen in ("a", ["link.a.in"]), ("monitor", ["link.a.in", "link.b.in"]):
        expect_equal(list(rows(server, {"Authorization": f"Bearer {tokens[name]}"})), seen)


@test
def a_redis_consumer_may_work_on_a_job_until_it_is_behind(folder: str) -> None:
    env = adjustable_env(folder)
    server = Server(folder, QUICK, env=env)
    with Resp(server.port) as redis:
        for _ in range(2):
            redis.call("XADD", "jobs", "*", "a", "1")
        redis.call("XGROUP", "CREATE", "jobs", "g", "0")
        redis.call("XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", "jobs", ">")
        [name] = rows(server)
        wait_quiet(server, name, 1500)
        expect_row(rows(server)[name], state="unknown", stalled=False)
    server.restart()
    expect_row(rows(server)[name], state="unknown")
    set_clock_offset(env, 1000)
    wait_row(server, name, state="behind")


@test
def a_link_reports_less_often_and_is_silent_later(folder: str) -> None:
    server = Server(folder, QUICK)
    create(server, "link.a")
    expect_row(report(server, "link.a"), report_every_ms=750)
    wait_row(server, "link.a", state="silent")
    expect(rows(server)["link.a"]["heard_ago_ms"] > 2900, "it is silent too early")


@test
def a_page_does_not_take_a_round_trip_for_each_row(folder: str) -> None:
    names = [f"link.l{i:02}" for i in range(100)]
    with Cluster(folder, 2) as cluster:
        for name in names:
            create(cluster[1], name)
        cluster.wait_equal()
        cluster.proxy.rule(1, 2, delay=0.25)
        begun = time.monotonic()
        expect_equal(list(rows(cluster[1])), names)
        seconds = time.monotonic() - begun
        expect(seconds < 7, "it took as long as 28 round trips", seconds)


@test
def parked_jobs_count_without_a_worker_until_they_are_put_back(folder: str) -> None:
    server = Server(folder)
    create(server, "mail", attempts=1)
    for _ in server.produce("/jobs", "1", "2", "3"):
        post(server, "/subscriptions/mail/nack", take(server, "mail"), status=200)
    wait_row(server, "mail", parked=3, lag_events=0)
    server.restart()
    expect_row(rows(server)["mail"], parked=3, parked_at_least=False)
    post(server, "/subscriptions/mail/replay?limit=1", status=200)
    expect_equal(column(server, "parked"), {"mail": 2})
    server.weir("subscriptions", "retry", "mail")
    wait_row(server, "mail", parked=0, lag_events=3)


@test
def a_long_lag_is_a_lower_bound(folder: str) -> None:
    server = Server(folder)
    create(server, BACKUP)
    for _ in range(60):
        post(server, "/events/jobs", os.urandom(900_000), {"Content-Type": "image/png"})
    row = rows(server)[BACKUP]
    expect(row["lag_at_least"] and 0 < row["lag_events"] < 60 and row["lag_ms"] > 0, "lag", row)
    expect_row(create(server, PROCESSOR), lag_events=None)
    expect_row(ask(server, "GET", f"/subscriptions/{PROCESSOR}").json(), lag_events=60)
    post(server, f"/subscriptions/{BACKUP}/reset?from=end", status=200)
    expect_row(rows(server)[BACKUP], lag_events=0, lag_at_least=False)


@test
def the_bookmark_of_a_processor_loses_no_jobs_and_fills_no_log(folder: str) -> None:
    server = Server(folder)
    for name in (PROCESSOR, BACKUP, "mail"):
        create(server, name)
    server.produce("/jobs", "1", "2", "3")
    server.weir("retention", "set", "/jobs", "--events", "1", "--yes")
    wait_for(server, {"weir_unfinished_events_removed_total": 2})
    cursor = post(server, "/subscriptions/mail/reset?from=end", status=200).json()["cursor"]
    moved = post(server, f"/subscriptions/{PROCESSOR}/reset?from={cursor}", status=200).json()
    expect("skipped" not in moved and moved["lag_events"] == 0, "the move", moved)
    server.stop()
    lines = server.process.stderr.text().splitlines()
    log = "\n".join(line for line in lines if " audit: subscription-create " not in line)
    expect("mail" in log and PROCESSOR not in log and BACKUP not in log, "the log", log)


@test
def all_members_agree_also_after_the_loss_of_a_coordinator(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        cluster[1].produce("/jobs", "1")
        for name in LINKS:
            create(cluster[1], name)
            report(cluster[1], name, reason=name)
        cluster[1].produce("/other", "is stored after all earlier notes")
        cluster.wait_equal()
        reasons = {name: name for name in LINKS}
        for node in cluster.running():
            expect_equal(column(node, "reason"), reasons)
            expect_equal(set(column(node, "lag_events").values()), {1})
        cluster[1].kill()
        states = dict.fromkeys(LINKS, "stuck")
        wait_until(lambda: column(cluster[2], "state") == states, "the stored states")
        kept = {name: why for name, why in column(cluster[2], "reason").items() if why != FORGOTTEN}
        expect(kept and kept.items() < reasons.items(), "the reasons of living coordinators", kept)
        for name in LINKS:
            report(cluster[2], name)
        wait_until(lambda: set(column(cluster[3], "state").values()) == {"ok"}, "the new states")


def check_cut(folder: str, count: int, near: list[int], far: list[int]) -> None:
    """Half of the followers run on each side of a cut, and then those on the near side die."""
    with Cluster(folder, count, QUICK) as cluster:
        first = cluster[near[0]]
        sides = {
            number: [f"{kind}{number}-{i}" for kind in ("export.", "w") for i in range(4)]
            + [f"link.{number}", f"link.from{number}.in"]
            for number in (near[0], far[0])
        }
        for name in sides[near[0]] + sides[far[0]]:
            if not name.endswith(".in"):
                create(first, name, "archive-1" if name.startswith("export.") else None)
        cluster.wait_equal()

        def run(number: int) -> None:
            node = cluster[number]
            node.produce("/jobs", "is done", "waits")
            for name in sides[number]:
                if name.endswith(".in"):
                    put_position(node, f"from{number}", heartbeat_ms=1)
                elif name.startswith("w"):
                    post(node, f"/subscriptions/{name}/ack", take(node, name), status=200)
                else:
                    report(node, name)

        def states(number: int, side: int) -> set[str]:
            found = column(cluster[number], "state")
            return {found[name] for name in sides[side]}

        def run_until_overdue() -> bool:
            for number in sides:
                run(number)
            return bool(rows(first)[f"link.from{far[0]}.in"]["heard_ago_ms"] > 8000)

        for number in sides:
            run(number)
        cluster.wait_equal()
        cluster.proxy.part(near, far)
        wait_until(lambda: states(near[0], far[0]) == {"unknown"}, "the cut", 30)
        wait_until(run_until_overdue, "some timeouts", 30)
        for number, other in (near[0], far[0]), (far[0], near[0]):
            expect_equal(states(number, other), {"unknown"})
            expect("does not reach" in rows(cluster[number])[sides[other][0]]["reason"], "why")
            for series, value in scrape(cluster[number]).items():
                if "follower_stalled" in series and any(name in series for name in sides[other]):
                    expect_equal(value, 0, series)
        wait_until(lambda: states(near[0], near[0]) == {"silent"}, "the dead followers", 30)
        wait_quiet(cluster[far[0]], f"link.from{far[0]}.in", 4000)
        expect_equal(states(far[0], far[0]), {"silent" if len(far) == len(near) else "unknown"})
        cluster.proxy.heal()
        wait_until(lambda: states(near[0], far[0]) == {"silent"}, "silence after the cut", 60)


@test
def followers_beyond_a_cut_are_unknown_and_dead_ones_on_this_side_are_silent(folder: str) -> None:
    check_cut(folder, 3, [1, 2], [3])


@test
def each_half_of_a_cluster_knows_its_own_followers(folder: str) -> None:
    check_cut(folder, 2, [1], [2])


@test
def idle_workers_that_die_long_after_a_member_are_silent(folder: str) -> None:
    with Cluster(folder, 3, QUICK) as cluster:
        node, workers = cluster[1], {}
        for name in "killed", "frozen":
            create(node, name, ack_wait="1s")
            workers[name] = node.weir_start("exec", "--subscription", name, "--", "true")
            wait_row(node, name, consumers=1)
        cluster[3].kill()
        put_position(node, "clock")
        wait_quiet(node, "link.clock.in", 4000)
        workers["killed"].signal(signal.SIGKILL)
        workers["frozen"].signal(signal.SIGSTOP)
        node.produce("/jobs", "1")
        for name in workers:
            wait_row(node, name, state="silent")


def check_ends_during_a_partition(folder: str, restarts: bool) -> None:
    with Cluster(folder, 2, QUICK) as cluster:
        for name in LINKS:
            create(cluster[1], name)
            report(cluster[1], name)
        for node in cluster.running():
            node.produce("/other", "is stored after all earlier notes")
        cluster.wait_equal()
        if restarts:
            cluster[2].stop()
            cluster[2].start()
            cluster.wait_ready()
        cluster.proxy.part([1], [2])
        cluster[2].produce_lines("/other", ["gives its notes higher ids"] * 1000)
        for name in LINKS:
            report(cluster[1], name, ended=True)
        wait_until(lambda: set(column(cluster[2], "state").values()) == {"unknown"}, "doubt")
        cluster.proxy.heal()
        cluster.wait_equal()
        for node in cluster.running():
            wait_until(lambda: set(column(node, "state").values()) == {"away"}, "the ends")


@test
def a_coordinator_that_was_cut_off_learns_of_ends(folder: str) -> None:
    check_ends_during_a_partition(folder, restarts=False)


@test
def a_coordinator_that_has_heard_no_report_learns_of_ends(folder: str) -> None:
    check_ends_during_a_partition(folder, restarts=True)


@test
def a_token_sees_and_reports_only_followers_whose_events_it_may_consume(folder: str) -> None:
    with Cluster(folder, 2, env=secret_env(folder)) as cluster:

        def add_token(*words: str) -> Headers:
            token = cluster[1].weir("access", "add", *words).stdout.strip()
            return {"Authorization": f"Bearer {token}"}

        create(cluster[1], PROCESSOR)
        create(cluster[1], BACKUP, namespace="/**/*")
        owner = add_token("owner", "--consume", "/jobs")
        reader = add_token("reader", "--read", "/jobs")
        page = add_token("page", "--consume", "/jobs", "--url", "--expires", "1d")
        cluster.wait_equal()
        cluster[1].weir("access", "on")
        for node in cluster.running():
            wait_until(lambda: ask(node, "GET", "/followers", status=None).status == 401, "access")
            expect_equal(list(rows(node, owner)), [PROCESSOR])
            expect_equal(rows(node, reader), {})
            report(node, PROCESSOR, owner)
            for name, token in ((BACKUP, owner), (PROCESSOR, reader), (PROCESSOR, page)):
                report(node, name, token, 403, reason="false")
            expect_row(rows(node, owner)[PROCESSOR], state="ok")


@test
def a_monitor_sees_all_followers_and_nothing_else_of_their_subscriptions(folder: str) -> None:
    with Cluster(folder, 2, env=secret_env(folder)) as cluster:
        for name in LINKS:
            create(cluster[1], name)
            report(cluster[1], name)
        token = cluster[1].weir("access", "add", "m", "--monitor").stdout.strip()
        monitor = {"Authorization": f"Bearer {token}"}
        cluster.wait_equal()
        cluster[1].weir("access", "on")
        for node in cluster.running():
            wait_until(lambda: ask(node, "GET", "/followers", status=None).status == 401, "access")
            listed = node.weir("followers", "--output", "json", env={"WEIR_TOKEN": token})
            for found in listed.json_lines(), rows(node, monitor).values():
                expect_equal([row["name"] for row in found if row["state"] == "ok"], LINKS)
            hidden = node.weir("subscriptions", "list", env={"WEIR_TOKEN": token})
            expect(LINKS[0] not in hidden.stdout, "it sees a subscription", hidden)
            report(node, LINKS[0], monitor, 403)
            for method in "GET", "DELETE":
                ask(node, method, f"/subscriptions/{LINKS[0]}", None, monitor, 403)
            for action in "next", "reset?from=end":
                post(node, f"/subscriptions/{LINKS[0]}/{action}", "", monitor, 403)


if __name__ == "__main__":
    main()
