#!/usr/bin/env python3
"""Removal on RocksDB: the space comes back, the bytes leave the files, and nothing else is lost."""

import base64
import json
import os
import random
import select
import shutil

from harness.cluster import Cluster
from harness.data_files import contents, found_in
from harness.http_requests import post
from harness.small_disk import fill_until_refused, fill_with_file, small_disk
from harness.weir_test import Server, expect, expect_equal, main, slow_test, test, test_seed
from harness.weir_test import wait_until

MIB = 1 << 20
USAGE, WRONG_VERSION = 2, 10
PARKED = "/$weir/parked/s"


def random_text(source, length):
    return base64.urlsafe_b64encode(source.randbytes(length * 3 // 4)).decode()


def remove(server, *arguments, **options):
    return server.weir("rm", "--yes", *arguments, seconds=60, **options)


def set_policy(server, pattern, *limits):
    server.weir("retention", "set", "--yes", pattern, *limits, seconds=60)


def data(server, *options):
    return server.weir("consume", "--no-reconnect", "--output", "raw", *options, seconds=60).lines


def produce_pairs(server, pairs):
    """Produces (namespace, data) pairs, so that a chunk can hold several namespaces."""
    lines = "".join(json.dumps({"namespace": name, "data": text}) + "\n" for name, text in pairs)
    server.weir("produce", "--json", "-", "-q", stdin=lines, seconds=60)


# --- Space ---------------------------------------------------------------------------------------


def log_bytes(server):
    return sum(map(len, contents(os.path.join(server.data, "log"))))


def fill_mixed(server, source, count):
    """Every chunk gets one event of /kept among those of /old. Returns the data of both."""
    pairs = [("/old" if n % 64 else "/kept", random_text(source, 1000)) for n in range(count)]
    produce_pairs(server, pairs)
    return ([text for name, text in pairs if name == each] for each in ("/kept", "/old"))


@test
def the_space_comes_back_after_rm(folder):
    server = Server(folder)
    kept, _ = fill_mixed(server, random.Random(1), 20000)
    expect(log_bytes(server) > 19 * MIB, "the events take too little space", log_bytes(server))
    remove(server, "--namespace", "/old")
    wait_until(lambda: log_bytes(server) < 2 * MIB, "a small log", 60)
    expect(data(server) == kept, "the other events have changed")


def check_turnovers(folder, turnovers):
    server = Server(folder)
    source = random.Random(2)
    set_policy(server, "/old", "--events", "4000")
    kept, old = [], []
    for _ in range(turnovers):
        more_kept, more_old = fill_mixed(server, source, 4000)
        kept += more_kept
        old = old[-4000:] + more_old
    limit = 1.5 * 1000 * (4000 + len(kept))
    wait_until(lambda: log_bytes(server) < limit, "a log of 1.5 times the kept size", 60)
    expect(data(server, "-n", "/kept") == kept, "events without a policy have changed")
    left = data(server, "-n", "/old")
    expect(len(left) >= 4000 and left == old[-len(left) :], "the newest events are not kept")


@test
def the_space_comes_back_under_a_policy(folder):
    check_turnovers(folder, 5)


@slow_test
def the_log_does_not_grow_in_forty_turnovers(folder):
    check_turnovers(folder, 40)


def free_a_full_disk(folder, *command):
    with small_disk(folder, 64) as disk:
        server = Server(disk, memory=512)
        server.produce("/kept", "first")
        accepted = fill_until_refused(server, 64)
        fill_with_file(server, disk)
        server.weir(*command, "--yes", seconds=60)
        wait_until(lambda: log_bytes(server) < 4 * MIB, "a small log", 60)
        wait_until(lambda: server.weir("produce", "-n", "/b", status=None).status == 0, "a produce")
        wait_until(lambda: not server.status()["alarms"], "the end of the alarm")
        expect(len(data(server, "-n", "/a")) < accepted / 4, "too many events are left", accepted)
        expect_equal(data(server, "-n", "/kept"), ["first"])
        server.stop()


@test
def a_policy_frees_a_full_disk(folder):
    free_a_full_disk(folder, "retention", "set", "/a", "--events", "100")


@test
def rm_frees_a_full_disk(folder):
    free_a_full_disk(folder, "rm", "--namespace", "/a")


# --- Erasure -------------------------------------------------------------------------------------


def found_in_files(server, secrets):
    return found_in(contents(server.data), secrets)


def new_secrets(seed, count):
    source = random.Random(seed)
    return [random_text(source, 128) for _ in range(count)]


@test
def rm_now_erases_the_bytes_from_tables_and_the_write_ahead_log(folder):
    server = Server(folder)
    secrets = new_secrets(3, 10)
    padding = "compresses well " * 200
    ids = []
    for kept, by_id, among_others, attribute, large in (secrets[:5], secrets[5:]):
        server.restart()  # moves the first five into tables
        ids.append(server.produce("/kept", padding + kept, padding + by_id, padding)[1])
        produce_pairs(server, [("/kept", padding), ("/user", among_others), ("/kept", padding)])
        server.produce("/user", "x", options=("--attr", f"mail={attribute}"))
        server.produce_lines("/user", [padding * 100 + large + padding])
    expect_equal(found_in_files(server, secrets), secrets, "secrets before the removal")
    remove(server, "--now", "--namespace", "/user")
    expect_equal(found_in_files(server, secrets), secrets[:2] + secrets[5:7], "secrets")
    for event_id in ids:
        remove(server, "--now", event_id)
    expect_equal(found_in_files(server, secrets), [secrets[0], secrets[5]], "secrets")
    expect_equal(len(data(server)), 8, "events left")


@test
def rm_now_erases_parked_copies(folder):
    server = Server(folder)
    secrets = new_secrets(4, 3)
    first = server.produce("/jobs/1", *secrets[:2])[0]
    server.produce("/jobs/2", secrets[2])
    options = ("--subscription", "s", "-n", "/jobs/*", "--attempts", "1")
    worker = server.weir_start("exec", *options, "--", "false")
    wait_until(lambda: sorted(data(server, "-n", PARKED)) == sorted(secrets), "parked copies")
    worker.kill()
    expect_equal(found_in_files(server, secrets), secrets, "secrets before the removal")
    remove(server, "--now", first)
    expect_equal(found_in_files(server, secrets), secrets[1:], "secrets")
    remove(server, "--now", "--namespace", "/jobs/1")
    expect_equal(found_in_files(server, secrets), secrets[2:], "secrets")


@test
def rm_now_erases_numbered_events_on_every_voter(folder):
    with Cluster(folder, 3) as cluster:
        kept, *secrets = new_secrets(5, 4)
        cluster[1].produce("/kept", kept, options=("--expect", "any", "--timeout", "30s"))
        for node, secret in zip(cluster.running(), secrets):  # the voters record the last slot
            node.produce("/user", secret, options=("--expect", "any", "--timeout", "30s"))
        cluster.wait_equal()
        for node in cluster.running():
            expect_equal(found_in_files(node, secrets), secrets, "secrets before the removal")
        for node in cluster.running():  # --now waits only for the node that is asked
            remove(node, "--now", "--namespace", "/user")
            expect_equal(found_in_files(node, [kept, *secrets]), [kept], f"node {node.number}")
        cluster[2].produce("/user", "next", options=("--expect", "3", "--timeout", "30s"))


# --- Crashes -------------------------------------------------------------------------------------


def writes(server):
    with open(f"/proc/{server.process.pid}/io", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("syscw"))


def erase_until(server, name, writes_max):
    """Starts `rm --now`. Returns the command and the node's write calls when it has ended, or as
    soon as there were `writes_max` of them. They measure progress at any speed of the machine."""
    before = writes(server)
    command = server.weir_start("rm", "--yes", "--now", "--namespace", name)
    for _ in range(200000):
        if not command.is_running() or writes(server) - before >= writes_max:
            break
        select.select([], [], [], 0.0003)
    return command, writes(server) - before


def fill_for_sweep(server, source, name, secret):
    """Produces stretches that become empty ranges, thin chunks, or stay. Returns the survivors."""
    pairs = []
    for _ in range(60):
        share = source.choice((0, 0, 0, 0.02, 0.02, 1))
        for _ in range(100 if share == 1 else 600):
            pairs.append(("/kept" if source.random() < share else name, random_text(source, 40)))
    pairs.insert(source.randrange(len(pairs)), (name, secret))
    produce_pairs(server, pairs)
    return [text for each, text in pairs if each == "/kept"], len(pairs)


def kill_during_sweeps(folder, rounds):
    seed = test_seed(29)
    print(f"# seed {seed}", flush=True)
    source = random.Random(seed)
    server = Server(folder)
    secrets = new_secrets(seed + 1, rounds + 1)
    kept, _ = fill_for_sweep(server, source, "/gone/0", secrets[0])
    command, whole = erase_until(server, "/gone/0", float("inf"))
    expect_equal(command.wait(), 0, "exit status of rm")
    interrupted = 0
    for number in range(1, rounds + 1):
        name = f"/gone/{number}"
        survivors, count = fill_for_sweep(server, source, name, secrets[number])
        kept += survivors
        possible = {0, count - len(survivors)}
        for _ in range(2):  # the second kill meets the work that the start has resumed
            command, _ = erase_until(server, name, whole * source.random() ** 2)
            server.kill()
            is_done = command.wait(20) == 0
            interrupted += not is_done
            server.start()
            left = len(data(server, "-n", "/gone/*"))
            expect(left in ({0} if is_done else possible), f"round {number}: events left", left)
            possible = {0, left}
            expect(data(server, "-n", "/kept") == kept, f"round {number}: survivors have changed")
        remove(server, "--now", "--namespace", name)
        expect_equal(found_in_files(server, secrets[number : number + 1]), [], "secrets")
    print(f"# {interrupted} of {2 * rounds} kills came before rm --now had ended", flush=True)
    expect(interrupted > 0, "no kill interrupted a removal")
    server.restart()
    expect(data(server) == kept, "the log holds other events than the survivors")
    expect_equal(server.status()["alarms"], [], "alarms")


@test
def kills_during_sweeps_lose_nothing_and_bring_nothing_back(folder):
    kill_during_sweeps(folder, 3)


@slow_test
def many_kills_during_sweeps_lose_nothing_and_bring_nothing_back(folder):
    kill_during_sweeps(folder, 30)


# --- Versions ------------------------------------------------------------------------------------


def append(server, name, expected, status=0):
    """Returns the new event's number, or the text of the refusal."""
    result = server.weir("produce", "-n", name, "-d", "x", "--expect", str(expected), status=status)
    return result.stderr if status else int(result.stdout.split()[1])


def number_without_keys(server, name, count):
    """A request with a key would keep its stub for ten minutes, whatever its number is."""
    for _ in range(count):
        post(server, f"/events{name}?expect=any", b"x")


@test
def versions_never_fall_even_without_the_index(folder):
    server = Server(folder)
    append(server, "/first", "none")
    names = ("/whole", "/newest", "/expired")
    for name in names:
        number_without_keys(server, name, 5)
    wait_until(lambda: server.status()["index_behind"] == 0, "the index")
    set_policy(server, "/expired", "--age", "1s")
    wait_until(lambda: not data(server, "-n", "/expired"), "the end of old events")
    server.weir("retention", "delete", "/expired")
    remove(server, server.events("-n", "/newest")[-1]["id"])
    remove(server, "--now", "--namespace", "/whole")
    for has_index in (True, False):
        server.kill()
        if not has_index:
            shutil.rmtree(os.path.join(server.data, "index"))
        server.start()
        append(server, "/first", "any")
        for name in names:
            expect("5" in append(server, name, 4, WRONG_VERSION), "the version is not told", name)
    expect_equal([append(server, name, 5) for name in names], [6, 6, 6], "numbers")


@test
def a_removed_namespace_leaves_gaps_and_can_be_written_again(folder):
    server = Server(folder)
    names = ("/any", "/none", "/exists", "/exact")
    for name in names:
        cause = server.produce(name, "1", "2", options=("--expect", "none"))[0].split()[0]
        server.produce("/effects", name, options=("--parent", cause))
    effects = server.events("-n", "/effects")
    for pattern in ("**", "/*"):
        remove(server, "--namespace", pattern, status=None)
    remove(server, status=USAGE)
    remove(server, "--namespace", "/absent")
    expect_equal(len(data(server)), 12, "events after removals that name nothing")
    for name in names:
        remove(server, "--now", "--namespace", name)
    expect_equal(server.events(), effects, "events of the whole log")
    expect_equal(data(server, "-n", "/any", "--from-number", "1"), [], "events forwards")
    expect_equal(data(server, "-n", "/any", "--backwards"), [], "events backwards")
    append(server, "/none", "none", WRONG_VERSION)
    append(server, "/exact", 1, WRONG_VERSION)
    append(server, "/absent", "exists", WRONG_VERSION)
    cases = (("/any", "any"), ("/exists", "exists"), ("/exact", 2), ("/absent", "none"))
    expect_equal([append(server, *case) for case in cases], [3, 3, 3, 1], "numbers")
    again = server.events("-n", "/exact", "--from-number", "1")
    expect_equal([event["number"] for event in again], [3], "numbers of the namespace")


if __name__ == "__main__":
    main()
