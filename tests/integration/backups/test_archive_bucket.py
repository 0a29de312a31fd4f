#!/usr/bin/env python3
"""Archives in a bucket, while exporters die and compete, and nodes and the store fail."""

import base64
import os
import random
import signal
import subprocess
import threading

from harness.archives import LIMIT, check_chain, data_of, keys, parse
from harness.cluster import Cluster, secret_env
from harness.cursors import bare
from harness.s3_server import S3Server
from harness.weir_test import CLI, ENVIRONMENT, REDUCED, Server, Skip, expect, expect_equal, main
from harness.weir_test import run_weir, slow_test, test, test_seed, wait_until

CLICKS = ("-n", "/clicks/**")
FOLLOW = ("--follow", "--every", "20ms", "--bookmark", "export.clicks", *CLICKS)
FILE = r"json\.gz"


def files_of(s3):
    objects = s3.objects.copy()
    return {key[2:]: parse(data) for key, data in objects.items() if "probe" not in key}


def events_in(s3):
    files = files_of(s3)
    return check_chain(files) if files else []


def wait_archived(s3, data):
    wait_until(lambda: set(data) <= set(data_of(events_in(s3))), "the archive", LIMIT)


class Hold:
    """Holds the next such request until the `with` block ends, and then applies the action."""

    def __init__(self, s3, method, key, action=None, skip=0):
        self.reached, self.released, self.action = threading.Event(), threading.Event(), action
        s3.inject(self.hold, method, key, skip=skip)

    def hold(self, _):
        self.reached.set()
        self.released.wait(10 * LIMIT)
        return self.action

    def wait(self):
        wait_until(self.reached.is_set, "the request", LIMIT)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.released.set()


@test
def a_follower_and_its_readers_outlast_the_faults_of_the_store(folder):
    server = Server(folder)
    with S3Server() as s3:
        s3.page_size = 2
        impatient = s3.env(AWS_MAX_ATTEMPTS="2")
        follower = server.weir_start("export", s3.url("a"), *FOLLOW, env=impatient)
        server.produce("/clicks/a", "first")
        wait_archived(s3, ["first"])
        data = ["first"]
        for fault, times in ("stored_then_close", 1), ("stored_then_503", 1), (503, 3):
            injected = s3.inject(fault, "PUT", FILE, times)
            data.append(str(fault))
            server.produce("/clicks/a", data[-1])
            wait_archived(s3, data)
            wait_until(lambda fault=injected: fault.hits == fault.times, "the fault", LIMIT)
        follower.signal(signal.SIGTERM)
        expect_equal(follower.wait(LIMIT), 128 + signal.SIGTERM)
        expect_equal(data_of(events_in(s3)), data)

        s3.inject("short", "GET", FILE, skip=1)
        s3.inject(503, "GET", "^$", skip=1)
        replay = ("consume", "--archive", s3.url("a"), "--output", "raw", "--on-gone", "fail")
        expect_equal(server.weir(*replay, env=s3.env()).lines, data)
        os.mkdir(os.path.join(folder, "target"))
        target = Server(os.path.join(folder, "target"))
        target.weir("import", s3.url("a"), env=s3.env())
        expect_equal(data_of(target.events()), data)

        # A listing may lack a file that was put while it was made.
        page, hidden = s3.page, s3.names("a/day")[-2]
        s3.page = lambda query: page(query).replace(hidden, hidden + ".other")
        expect_equal(server.weir(*replay, env=s3.env()).lines, data)
        target.weir("import", s3.url("a"), env=s3.env())


@test
def the_loser_of_a_race_continues_after_the_winner(folder):
    server = Server(folder)
    with S3Server() as s3:
        data = []
        for key in "_start", FILE:
            data += [f"{key} 1", f"{key} 2", f"{key} 3"]
            server.produce("/clicks/a", data[-3])
            with Hold(s3, "PUT", key) as hold:
                loser = server.weir_start("export", s3.url("a"), *FOLLOW, env=s3.env())
                hold.wait()
                server.produce("/clicks/a", data[-2])
                server.weir("export", s3.url("a"), *CLICKS, env=s3.env())
                server.weir("rm", "--namespace", "/clicks/a", "--yes")
                server.produce("/clicks/a", data[-1])
            wait_archived(s3, data)
            loser.kill()
            expect("gone" not in loser.stderr.text(), "a notice", loser.stderr.text())
        expect_equal(data_of(events_in(s3)), data)
        expect("gone" not in str(files_of(s3)), "a notice", files_of(s3))


@test
def new_exports_share_a_bookmark_only_if_they_write_one_archive(folder):
    server = Server(folder)
    server.produce("/clicks/a", "1")
    with S3Server() as s3:
        env = s3.env()
        # One export finds its location empty, and then another one creates the bookmark.
        for name, rival, method, key, status in (
            ("a", "a", "GET", "^$", 0),
            ("b", "c", "PUT", "_start", 1),
        ):
            options = ("--bookmark", f"export.{name}", *CLICKS)
            with Hold(s3, method, key, skip=int(method == "GET")) as hold:
                late = server.weir_start("export", s3.url(name), *options, env=env)
                hold.wait()
                server.weir("export", s3.url(rival), *options, env=env)
            expect_equal(late.wait(LIMIT), status, f"the exit status with rival {rival}")


@test
def the_bookmark_does_not_pass_what_the_store_lacks(folder):
    server = Server(folder)
    server.produce("/clicks/a", "1", "2")
    with S3Server() as s3:
        s3.inject(403, "PUT", FILE)
        once = ("export", s3.url("a"), "--bookmark", "export.clicks", *CLICKS)
        policy = ("retention", "set", "/clicks/**", "--done-by", "export.clicks", "--dry-run")

        def removable():
            return server.weir(*policy, "--output", "json").json_lines()[0]["events"]

        server.weir(*once, env=s3.env(), status=1)
        expect_equal(removable(), 0)
        server.weir(*once, env=s3.env())
        wait_until(lambda: removable() == 2, "the bookmark", LIMIT)


@test
def an_import_fails_if_a_file_expires_while_it_runs(folder):
    server = Server(folder)
    with S3Server() as s3:
        for data in "123":
            server.produce("/clicks/a", data)
            server.weir("export", s3.url("a"), *CLICKS, env=s3.env())

        def expire(request):
            del s3.objects[request.key]

        s3.inject(expire, "GET", s3.names("a/day")[1])
        os.mkdir(os.path.join(folder, "target"))
        target = Server(os.path.join(folder, "target"))
        result = target.weir("import", s3.url("a"), env=s3.env(), status=1)
        expect("1 file is missing after" in result.stderr, "it does not name the gap", result)


@test
def a_put_that_fails_with_status_200_does_not_move_the_bookmark(folder):
    server = Server(folder)
    export = ("export", "s3://acme/a", "--bookmark", "export.clicks", *CLICKS)
    with S3Server() as s3:
        server.produce("/clicks/a", "1")
        s3.inject((200, b"<Error><Code>InternalError</Code></Error>"), "PUT", FILE)
        server.weir(*export, env=s3.env(AWS_MAX_ATTEMPTS="1"), status=3)
        shown = server.weir("subscriptions", "show", "export.clicks", "--output", "json")
        expect_equal(bare(shown.json_lines()[0]["cursor"]), "@", "the bookmark")
        server.weir(*export, env=s3.env())
        expect_equal(data_of(events_in(s3)), ["1"])


def as_administrator(node, *arguments):
    return run_weir("--socket", os.path.join(node.data, "socket"), *arguments, seconds=LIMIT)


# The request at which an exporter is killed, and whether the store then serves it.
STEPS = (
    ("PUT", "probe", "close"),
    ("PUT", "_start", "close"),
    ("PUT", "_start", "stored_then_close"),
    ("PUT", FILE, "close"),
    ("PUT", FILE, "stored_then_close"),
    ("GET", "^$", "close"),
    ("GET", FILE, "close"),
    ("PUT", FILE, "stored_then_close"),
)


@slow_test
def each_event_is_archived_and_replayed_once_whatever_is_killed(folder):
    chance = random.Random(test_seed(46))
    with Cluster(folder, 3, env=secret_env(folder)) as cluster, S3Server() as s3:
        nodes = list(cluster.nodes.values())
        token = as_administrator(nodes[0], "access", "add", "a", "--consume", "/clicks/**").lines[0]
        as_administrator(nodes[0], "retention", "set", "/clicks/**", "--done-by", "export.clicks",
                         "--yes")  # fmt: skip
        cluster.wait_equal(LIMIT)
        as_administrator(nodes[0], "access", "on")
        env = s3.env(WEIR_TOKEN=token)
        kept, removed = [], []

        def start(*arguments):
            hosts = ",".join(f"127.0.0.1:{node.port}" for node in chance.sample(nodes, 3))
            return nodes[0].weir_start(*arguments, "-H", hosts, env=env)

        def produce():
            up = cluster.running()
            for name, into, options in (
                ("/clicks/a", kept, ()),
                ("/clicks/b", kept, ()),
                ("/clicks/numbered", kept, ("--expect", "any", "--timeout", f"{LIMIT}s")),
                ("/clicks/removed", removed, ()),
            ):
                node = chance.choice(up)
                data = [f"{name} {len(into) + i}" for i in range(20)]
                words = [word for text in data for word in ("-d", text)]
                as_administrator(node, "produce", "-n", name, *words, *options)
                into += data
            # Status 9 says that a member is down.
            socket = os.path.join(node.data, "socket")
            run_weir("--socket", socket, "rm", "--namespace", name, "--yes", status=None)

        def all_may_produce():
            said = (as_administrator(n, "cluster", "status", "--output", "json") for n in nodes)
            return all(status.json_lines()[0]["may_produce"] for status in said)

        def is_empty(pattern):
            return not any(as_administrator(n, "consume", "-n", pattern).stdout for n in nodes)

        for method, key, action in STEPS:
            produce()
            wait_until(lambda: is_empty("/clicks/removed"), "the removal", LIMIT)
            with Hold(s3, method, key, action) as hold:
                follower = start("export", s3.url("a"), *FOLLOW)
                hold.wait()
                follower.kill()
            if key == FILE and action != "close":
                wait_until(lambda: len(files_of(s3)) > 1, "the first file", LIMIT)

        reader = start("consume", "--archive", s3.url("a"), "--tail", "--output", "raw", "-v")
        rivals = [start("export", s3.url("a"), *FOLLOW) for _ in range(2)]
        for turn, node in enumerate(nodes):
            produce()
            rivals.pop(0).kill()
            rivals.append(start("export", s3.url("a"), *FOLLOW))
            produce()
            wait_archived(s3, kept)
            reader.stdout.wait_line(f"^{kept[-1]}$", LIMIT)
            if turn == 1:
                reader.signal(signal.SIGSTOP)
            node.kill()
            produce()
            node.start()
            wait_until(all_may_produce, "the nodes", LIMIT)
            wait_archived(s3, kept)
            reader.signal(signal.SIGCONT)

        produce()
        wait_archived(s3, kept)
        reader.stdout.wait(lambda: set(kept) <= set(reader.stdout.lines()), "the replay", LIMIT)
        wait_until(lambda: is_empty("/clicks/[ab]"), "the policy", LIMIT)
        events = events_in(s3)
        numbers = [event["number"] for event in events if "number" in event]
        expect_equal(numbers, list(range(1, len(numbers) + 1)), "the numbers")
        again = nodes[2].weir("consume", "--archive", s3.url("a"), "--output", "raw", env=env).lines
        for data in data_of(events), reader.stdout.lines(), again:
            expect_equal(len(data), len(set(data)), "the count without doubles")
            expect_equal(set(data) - set(removed), set(kept))
        marks = [line for lines in files_of(s3).values() for line in lines if "detail" in line]
        expect(any(mark.get("pattern") == "/clicks/removed" for mark in marks), "no mark", marks)


def peak_bytes(server, *arguments):
    """Runs a command, and returns the most memory that it has had."""
    env = {**ENVIRONMENT, **server.client_env()}
    command = [CLI, *arguments]
    with subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = status
    expect_equal(status, 0, f"the status of {arguments}")
    return usage.ru_maxrss * 1024


@slow_test
def much_data_makes_several_files_and_needs_bounded_memory(folder):
    if REDUCED:
        raise Skip("sanitizers need much more memory")
    server, archive = Server(folder), os.path.join(folder, "archive") + "/"
    path = os.path.join(folder, "lines")
    line = base64.b64encode(random.Random(46).randbytes(3000)) * 250 + b"\n"
    with open(path, "wb") as file:
        for _ in range(250):
            file.write(line)
    server.weir("produce", "-n", "/clicks/a", "--lines", path, "--quiet", seconds=5 * LIMIT)
    for arguments in ("export", archive, "--every", "1h"), ("consume", "--archive", archive):
        expect(peak_bytes(server, *arguments, "-q") < 200e6, f"{arguments} needs over 200 MB")
    expect(len(keys(archive)) in (4, 5), "250 MB are not in files of 64 MiB", keys(archive))


@test
def files_in_cold_storage_stop_only_a_replay_that_needs_them(folder: str) -> None:
    node = Server(folder)
    with S3Server() as s3:
        for number in range(9):
            node.produce("/a", str(number))
            node.weir("export", s3.url("a"), env=s3.env())
        files = s3.names("a/day")
        ends = [parse(s3.objects[key])[-1]["cursor"] for key in files]
        replay = ("consume", "--archive", s3.url("a"), "--output", "raw", "--from")
        cold = (403, b"<Error><Code>InvalidObjectState</Code></Error>")
        for last_cold in range(len(files) - 1):
            s3.inject(cold, "GET", files[last_cold], times=None)
            warm = [line for key in files[last_cold + 1 :] for line in parse(s3.objects[key])]
            printed = node.weir(*replay, ends[last_cold], env=s3.env())
            expect_equal(printed.lines, [line["data"] for line in warm if "id" in line])
            start = ends[last_cold - 1] if last_cold else "@"
            refused = node.weir(*replay, start, env=s3.env(), status=1)
            expect(files[last_cold] in refused.stderr and not refused.stdout, "no cause", refused)


if __name__ == "__main__":
    main()
