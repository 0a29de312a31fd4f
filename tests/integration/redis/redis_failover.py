"""Scenarios that take a Redis library through lost answers and changes of the leader.

A program in redis_clients/ takes a port, and "advised" for the settings of docs/redis.md or
"default" for the library's own retries. It answers each line with "ok RESULT" or "error TEXT":

    add VALUE         XADD; the id
    multi VALUE...    XADDs in a transaction; the count of replies
    read ID           XREAD BLOCK; the value after that id
    create            XGROUP CREATE
    work              XREADGROUP BLOCK; the value
    ack ID            XACK; the count
    info              XINFO and XPENDING; counts of entries, groups, consumers and pending entries
"""

import collections
import subprocess
from collections.abc import Callable
from typing import NamedTuple

from harness.answer_cutter import AnswerCutter
from harness.cluster import Cluster
from harness.redis_cluster import leader_and_followers
from harness.resp_client import Resp
from harness.weir_test import Process, Server, expect, expect_equal, test, wait_until

KEY = "/app/orders"


class Library(NamedTuple):
    name: str
    program: Callable[[], list[str]]  # builds the program, and returns its command
    resends_by_default: bool


class Client:
    def __init__(self, library: Library, port: int, settings: str = "advised", **env: str) -> None:
        command = [*library.program(), str(port), settings]
        self.process = Process(command, env=env, stdin=subprocess.PIPE)
        self.sent: list[str] = []

    def send(self, *lines: str) -> None:
        self.sent += lines
        self.process.popen.stdin.write("".join(f"{line}\n" for line in lines).encode())

    def answers(self) -> list[str]:
        return self.process.stdout.wait_lines(len(self.sent), 120)

    def call(self, line: str) -> str:
        self.send(line)
        return self.answers()[-1]

    def add_when_possible(self, prefix: str) -> str:
        """Tries new values until one is stored, and returns it."""
        wait_until(lambda: self.call(f"add {prefix}{len(self.sent)}")[:2] == "ok", "a write", 120)
        return self.sent[-1].split()[1]


def stored(node: Server) -> list[str]:
    with Resp(node.port) as client:
        return [fields[1].decode() for _, fields in client.call("XRANGE", KEY, "-", "+")]


def expect_true_answers(client: Client, values: list[str]) -> None:
    for line, answer in zip(client.sent, client.answers()):
        if line.startswith("add"):
            copies = values.count(line.split()[1])
            least, most = answer.startswith("ok"), not answer.startswith("error TRYAGAIN")
            expect(least <= copies <= most, f"`{line}` got `{answer}`, and has {copies} copies")


def adds_reads_and_works_with_a_token(folder: str, library: Library) -> None:
    server = Server(folder)
    token = server.weir("access", "add", "app", "--produce", KEY, "--consume", KEY).stdout.strip()
    server.weir("access", "on")
    client = Client(library, server.port, PASSWORD=token)
    first = client.call("add a").removeprefix("ok ")
    client.send("multi b c", f"read {first}", "create", "work", f"ack {first}", "info")
    expect_equal(client.answers()[1:], ["ok 2", "ok b", "ok OK", "ok a", "ok 1", "ok 3 1 1 0"])


def resends_after_a_lost_answer_as_the_manual_says(folder: str, library: Library) -> None:
    server = Server(folder)
    for settings, resends in (("default", library.resends_by_default), ("advised", False)):
        with AnswerCutter(server) as cutter:
            client = Client(library, cutter.port, settings)
            client.add_when_possible("before")
            cutter.cuts_next = True
            answer = client.call(f"add {settings}")
            client.add_when_possible("after")
            outcome = (answer.split()[0], stored(server).count(settings))
            expect_equal(outcome, ("ok", 2) if resends else ("error", 1), f"{settings} settings")
            client.process.kill()


def change_leader(folder: str, library: Library, end: Callable[[Server], object]) -> None:
    """One client writes at a follower. Another begins at the leader, through a load balancer."""
    with Cluster(folder, 3) as cluster:
        leader, follower, other = leader_and_followers(cluster)
        with AnswerCutter(leader) as balancer:
            staying = Client(library, follower.port, "default")
            moving = Client(library, balancer.port)
            created = ("ok", "error BUSYGROUP")
            wait_until(lambda: moving.call("create").startswith(created), "a group", 60)
            first = staying.add_when_possible("first")
            wait_until(lambda: moving.call("work") == f"ok {first}", "the first job", 60)
            cluster.wait_equal()

            balancer.node = other
            staying.send(*(f"add staying{n}" for n in range(100)))
            moving.send(*(f"add moving{n}" for n in range(100)))
            staying.process.stdout.wait_count(len(staying.sent) - 95, 60)
            end(leader)
            moving.add_when_possible("moved")
            last = staying.add_when_possible("last")
            wait_until(lambda: last in stored(follower), "the last entry", 60)
            values = stored(follower)
            expect_true_answers(staying, values)
            expect_true_answers(moving, values)

            jobs = {f"ok {value}" for value in values[values.index(first) + 1 :]}
            moving.send(*["work"] * len(jobs))
            if f"ok {last}" not in moving.answers():  # some reads have failed, or got a job again
                wait_until(lambda: moving.call("work") == f"ok {last}", "the last job", 60)
            expect_equal(jobs - set(moving.answers()), set(), "skipped jobs")
            ack = staying.answers()[-1].replace("ok", "ack")
            wait_until(lambda: moving.call(ack).startswith("ok"), "an acknowledgement", 60)
            for name, client in (("follower", staying), ("leader", moving)):
                errors = collections.Counter(a for a in client.answers() if a.startswith("error"))
                print(f"# errors of the {name}'s client: {dict(errors)}")


def goes_on_when_the_leader_is_stopped(folder: str, library: Library) -> None:
    change_leader(folder, library, lambda leader: leader.stop(30))


def goes_on_when_the_leader_is_killed(folder: str, library: Library) -> None:
    change_leader(folder, library, lambda leader: leader.kill())


def add_tests(library: Library) -> None:
    for scenario in (
        adds_reads_and_works_with_a_token,
        resends_after_a_lost_answer_as_the_manual_says,
        goes_on_when_the_leader_is_stopped,
        goes_on_when_the_leader_is_killed,
    ):

        def run(folder: str, scenario: Callable[[str, Library], None] = scenario) -> None:
            scenario(folder, library)

        run.__name__ = f"{library.name}_{scenario.__name__}"
        test(run)
