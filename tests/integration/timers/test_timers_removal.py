#!/usr/bin/env python3
"""The stored records of timers: rm, policies, the sweep, new indexes, new members and backups."""

import base64
import ctypes
import json
import os
import pathlib
import random
import shutil

from harness import metrics
from harness.backups import run_restore, without_points
from harness.cluster import Cluster, Member
from harness.data_files import contents
from harness.http_requests import post
from harness.pages import Section
from harness.sick_node import adjustable_env, set_clock_offset
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until
from timer_tools import (
    FAILED,
    JSON,
    NOT_FOUND,
    SECONDS,
    await_events,
    cancel,
    expect_words,
    set_timer,
    transact,
    waiting,
)

NOT_REACHED = 9
HOUR = 3600
KEY = {"Idempotency-Key": "k"}


def remove(node, *arguments, **how):
    result = node.weir("rm", "--yes", *JSON, *arguments, seconds=SECONDS, **how)
    return json.loads(result.stdout)


def secret(seed):
    return base64.urlsafe_b64encode(random.Random(seed).randbytes(48)).decode()


def in_files(node, *secrets):
    """Compression leaves the first copy of random text in a block as it is."""
    files = contents(node.data)
    pieces = {text: [text[at : at + 16].encode() for at in range(0, 64, 16)] for text in secrets}
    return [text for text in secrets if any(p in file for p in pieces[text] for file in files)]


def waiting_ids(node):
    return [timer["id"] for timer in waiting(node)]


def fired_ids(node, count):
    return [event["attributes"]["timer"] for event in await_events(node, "/t/**", count)]


def set_mixture(node, count):
    """Sets timers that share chunks. Returns those that fire now, are cancelled, and wait."""
    parts = [
        {"namespace": f"/t/{n}", "delay": "10m" if n % 3 else "0s", "events": [{"data": str(n)}]}
        for n in range(3 * count)
    ]
    ids = [part["timer"] for part in transact(node, parts)["parts"]]
    cancels = [{"namespace": f"/t/{n}", "cancel": ids[n]} for n in range(1, 3 * count, 3)]
    post(node, "/transactions", json.dumps(cancels), status=None)
    expect_equal((fired_ids(node, count), waiting_ids(node)), (ids[::3], ids[2::3]))
    return ids[::3], ids[1::3], ids[2::3]


def await_swept(node, count):
    def is_swept():
        return metrics.scrape(node)["weir_swept_events_total"] >= count

    wait_until(is_swept, f"{count} swept records", SECONDS)


def sweep_now(node, count):
    """An erasure begins a pass at once."""
    remove(node, "--namespace", "/nothing", "--now")
    await_swept(node, count)


def start_later(node):
    """Starts a stopped node, with its clock an hour ahead."""
    node.env = adjustable_env(node.folder)
    set_clock_offset(node.env, HOUR)
    return node.start()


# --- rm and policies -----------------------------------------------------------------------------


@test
def rm_erases_the_bytes_of_waiting_cancelled_and_fired_timers(folder):
    server = Server(folder)
    secrets = [secret(n) for n in range(4)]
    set_timer(server, "/t/a", secrets[0])
    cancel(server, set_timer(server, "/t/a", secrets[1])["id"])
    set_timer(server, "/t/a", secrets[2], "delay=0s", KEY)
    kept = set_timer(server, "/t/a/b", secrets[3])["id"]
    await_events(server, "/t/a", 1)
    expect_equal(in_files(server, *secrets), secrets)
    removed = remove(server, "--namespace", "/t/a", "--now")
    expect_equal((removed["events"], removed["timers"]), (1, 1))
    expect_equal(in_files(server, *secrets), secrets[3:])
    later = set_timer(server, "/t/a")["id"]
    server.stop()
    expect_equal(fired_ids(start_later(server), 2), [kept, later])


@test
def rm_erases_one_cancelled_timer_before_and_after_the_sweep(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        secrets = [secret(n) for n in range(3)]
        swept, fresh, kept = (set_timer(cluster[1], "/t/a", text)["id"] for text in secrets)
        cancel(cluster[1], swept)
        await_swept(cluster[1], 1)
        for timer, text in (swept, secrets[0]), (fresh, secrets[1]):
            cancel(cluster[1], timer)
            removed = remove(cluster[1], timer, "--now")
            expect_equal((removed["events"], removed["timers"]), (0, 1))
            expect_equal(in_files(cluster[1], text), [])
            for node in cluster.running():
                node.weir("rm", "--wait", removed["removal"], seconds=SECONDS)
                expect_equal(in_files(node, text), [], f"the files of node {node.number}")
        refusal = cluster[1].weir("rm", kept, "--yes", status=FAILED).stderr
        expect_words(refusal, "waiting timer")
        fired = set_timer(cluster[1], "/t/a", query="delay=0s")["id"]
        await_events(cluster[1], "/t/a", 1)
        expect_words(cluster[1].weir("rm", fired, "--yes", status=None).stderr, "has fired")
        cluster[1].weir("rm", "999999.1", "--yes", status=NOT_FOUND)
        cluster.wait_equal()
        for node in cluster.running():
            expect_equal((waiting_ids(node), in_files(node, secrets[2])), ([kept], secrets[2:]))


@test
def the_manual_erases_the_timers_of_a_customer(folder: str) -> None:
    server = Server(folder)
    secrets = [secret(n) for n in range(6)]
    set_timer(server, "/customers/42/.remind", secrets[0])
    set_timer(server, "/customers/42", secrets[1])
    cancel(server, set_timer(server, "/customers/42/cancelled", secrets[2])["id"])
    set_timer(server, "/mail", secrets[3], "delay=1h&attr=customer=42")
    kept = [
        set_timer(server, "/customers/420", secrets[4])["id"],
        set_timer(server, "/mail", secrets[5], "delay=1h&attr=customer=420")["id"],
    ]
    with Section("retention.md", "Removing events now", folder, {3000: server.port}) as section:
        section.run_examples()
    expect_equal((waiting_ids(server), in_files(server, *secrets)), (kept, secrets[4:]))


@test
def rm_of_a_fired_event_erases_its_timer_on_every_member(folder):
    with Cluster(folder, 3) as cluster:
        set_timer(cluster[1], "/t/first", query="delay=0s")
        for node in cluster.running():
            await_swept(node, 1)  # the next pass is seconds away
        set_timer(cluster[1], "/t/a", secret(1), "delay=0s")
        set_timer(cluster[1], "/t/b", secret(2))
        (event,) = await_events(cluster[2], "/t/a", 1)
        for arguments, text in (((event["id"],), secret(1)), (("-n", "/t/b"), secret(2))):
            removal = remove(cluster[2], *arguments)["removal"]
            for node in cluster.running():
                node.weir("rm", "--wait", removal, seconds=SECONDS)
                expect_equal(in_files(node, text), [], f"the files of node {node.number}")
        cluster.wait_equal()


@test
def only_rm_of_the_whole_namespace_takes_waiting_timers(folder):
    server = Server(folder)
    names = ("/t/a", "/t/*", ".no-slash")
    timers = [server.produce(name, "x", options=("--delay", "10m"))[0] for name in names]
    (old,) = server.produce("/t/a", "old")
    _, bound = server.produce("/t/a", "before the bound", "expires")
    remove(server, old)
    expect_equal(remove(server, "-n", "/t/a", "--before", bound)["timers"], 0)
    expect_words(server.weir("rm", "--yes", timers[0], status=None).stderr, "timers cancel")
    for pattern in ("**", "/t/a"):
        server.weir("retention", "set", "--yes", pattern, "--age", "1s", seconds=SECONDS)
    wait_until(lambda: not server.events(), "the policy's removal", SECONDS)
    sweep_now(server, 3)
    expect_equal(waiting_ids(server), timers)
    for n, name in enumerate(reversed(names), 1):
        expect_equal(remove(server, "-n", name)["timers"], 1, name)
        expect_equal(waiting_ids(server), timers[:-n])


@test
def rm_at_a_member_that_is_cut_off_warns_and_takes_effect_later(folder):
    with Cluster(folder, 3) as cluster:
        set_timer(cluster[1], "/t/a")
        kept = set_timer(cluster[1], "/t/b")["id"]
        cluster.wait_equal()
        alone, *others = cluster.running()
        for node in others:
            node.stop()
        said = alone.weir("rm", "--yes", "-n", "/t/a", status=NOT_REACHED, seconds=SECONDS).stdout
        expect_words(said, "1 timer", "may still fire")
        for node in [other.start() for other in others]:
            wait_until(lambda n=node: waiting_ids(n) == [kept], "the removal", SECONDS)


@test
def rm_of_timers_frees_a_full_disk(folder):
    with small_disk(folder, 64) as disk:
        server = Server(disk, memory=512)
        noise = random.Random(1)
        for _ in range(24):
            set_timer(server, "/t/a", noise.randbytes(1 << 19))
        kept = set_timer(server, "/t/b")["id"]
        fill_with_file(server, disk)
        expect_equal(remove(server, "-n", "/t/a", "--now")["timers"], 24)
        expect_equal(waiting_ids(server), [kept])
        wait_until(lambda: not server.status()["alarms"], "the end of the alarm", SECONDS)
        server.stop()


# --- The sweep -----------------------------------------------------------------------------------


@test
def the_sweep_takes_ended_timers_and_a_new_index_knows_the_rest(folder):
    server = Server(folder)
    fired, cancelled, later = set_mixture(server, 50)
    keyed = set_timer(server, "/t/keyed", query="delay=20m", headers=KEY)["id"]
    server.restart()
    await_swept(server, 100)
    stored = metrics.scrape(server)["weir_stored_events"]
    server.stop()
    shutil.rmtree(os.path.join(server.data, "index"))
    server.start()
    expect_equal(waiting_ids(server), [*later, keyed])
    expect_equal((cancel(server, cancelled[0]), cancel(server, fired[0])), (True, False))
    repeated = set_timer(server, "/t/keyed", query="delay=20m", headers=KEY)
    expect_equal((repeated["id"], repeated["repeated"]), (keyed, True))
    expect(metrics.scrape(server)["weir_stored_events"] <= stored + 1, "more than a TERM is new")
    server.kill()
    expect_equal(fired_ids(start_later(server), 101), [*fired, *later, keyed])
    sweep_now(server, 201)  # with the cancels
    status = server.status()
    expect_equal((status["user_events"], status["user_namespaces"]), (101, 101))


@test
def a_member_that_joins_after_the_sweep_can_lead(folder):
    with Cluster(folder, 1) as cluster:
        first = cluster[1]
        fired, _, later = set_mixture(first, 50)
        sweep_now(first, 100)
        new = cluster.add(2).start()
        cluster.wait_ready()
        cluster.wait_equal()
        expect_equal(waiting_ids(new), later)
        result = new.weir("consume", "-n", "/t/**", *JSON)
        expect_equal((len(result.lines), result.stderr), (50, ""))
        first.weir("cluster", "leave", "--yes", seconds=SECONDS)
        first.kill()
        new.stop()
        expect_equal(fired_ids(start_later(new), 100), [*fired, *later])


# --- Backups -------------------------------------------------------------------------------------


def restore(folder, location, *options):
    node = Member(os.path.join(folder, "restored"))
    run_restore(location, node.data, *options)
    return node


@test
def a_restore_fires_the_timers_that_waited_at_the_last_backup(folder):
    server = Server(folder)
    location = os.path.join(folder, "backup")
    fired, _, later = set_mixture(server, 50)
    sweep_now(server, 100)
    server.weir("backup", location)
    cancel(server, later.pop())
    remove(server, "-n", "/t/2")
    server.weir("backup", location)
    cancel(server, later[1])  # the backup does not know this
    restored = restore(folder, location)
    restored.options = ["--read-only", restored.data]
    expect_equal(waiting_ids(start_later(restored)), later[1:])
    restored.weir("timers", "cancel", later[1], status=FAILED)
    expect_equal(fired_ids(restored, 50), fired)
    restored.stop()
    restored.options = []
    expect_equal(fired_ids(restored.start(), 98), [*fired, *later[1:]])


@test
def a_backup_with_swept_timers_warns_only_if_its_node_has_no_leader(folder):
    with Cluster(folder, 2) as cluster:
        node = cluster[1]
        fired, _, later = set_mixture(node, 5)
        sweep_now(node, 10)
        expect("warning" not in node.weir("backup", f"{folder}/first").stderr, "it warns")
        cluster[2].kill()
        result = node.weir("backup", f"{folder}/second", status=NOT_REACHED, seconds=SECONDS)
        expect_words(result.stderr, "cannot reach a leader", "may lack timers")
    restored = restore(folder, f"{folder}/second")
    expect_equal(fired_ids(start_later(restored), 10), [*fired, *later])


@test
def the_alarm_counts_the_timers_and_cancels_after_a_seal(folder):
    with Cluster(folder, 3) as cluster:
        first, holder, lost = cluster[1], cluster[2], cluster[3]
        produce = ("produce", "-n", "/t/a", "-d", "x", "--delay", "1h", "--timeout", "60s")
        (kept,) = first.weir(*produce, seconds=SECONDS).lines
        cluster.wait_equal()
        first.stop()
        for _ in range(2):
            holder.weir(*produce, seconds=SECONDS)
        expect(cancel(holder, kept), "the timer is not cancelled")
        lost.kill()
        holder.kill()
        first.start()
        wait_until(first.may_produce, "node 1 produces alone", SECONDS)
        for actor in ("2", "3"):
            first.weir("cluster", "retire", actor, "--force", "--yes", seconds=SECONDS)
        (new,) = first.weir(*produce, seconds=SECONDS).lines
        holder.start().weir("backup", f"{folder}/backup", status=None, seconds=SECONDS)
        holder.kill()
        heir = restore(folder, f"{folder}/backup", "--join").start_with(first)
        wait_until(
            lambda: any("(timers: 2, cancels: 1)" in alarm["text"] for alarm in heir.alarms()),
            "the alarm with the counts",
            SECONDS,
        )
        expect_equal(waiting_ids(first), [kept, new])
        wait_until(lambda: waiting_ids(heir) == [kept, new], "the same timers", SECONDS)


def claim_format_3(location):
    """Rewrites the list as an older command would have written it."""
    checksum = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    checksum.argtypes, checksum.restype = (ctypes.c_char_p, ctypes.c_size_t), ctypes.c_uint64
    path = pathlib.Path(location, "backup")
    head = path.read_bytes().partition(b"check ")[0].replace(b"backup 5", b"backup 3", 1)
    path.write_bytes(head + b"check %016x\n" % checksum(head, len(head)))


@test
def a_backup_that_claims_too_low_a_format_keeps_its_timers(folder):
    server, location = Member(folder).start(), without_points(folder, "backup")
    server.produce("/t/a", "x", options=("--delay", "1h"))
    timers = waiting(server)
    server.weir("backup", location)
    claim_format_3(location)
    node = restore(folder, location).start()
    wait_until(node.may_produce, "a cluster is founded")
    expect_equal((len(timers), waiting(node)), (1, timers), "the waiting timers")
    expect_equal(node.cluster_status()["format"], 4, "format")


if __name__ == "__main__":
    main()
