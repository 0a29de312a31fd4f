#!/usr/bin/env python3
"""A customer's texts go through every feature, with failures. An erasure leaves none of them.

Each text is a random marker with a label, so a failure says which one has survived, and where.
"""

import base64
import json
import pathlib
import random
import subprocess
from collections.abc import Callable
from typing import Any

from harness import link_tools
from harness.cluster import Cluster, Member
from harness.connectors import Connector, once
from harness.data_files import contents, found_in
from harness.http_requests import ask, post
from harness.package_client import Client
from harness.resp_client import Error, Resp
from harness.webhook_server import Webhook
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

ROOT = "/customers/42"
SECONDS = 60
# SQLite's error quotes the path, as PostgreSQL's errors quote values.
PROJECTION = """\
namespaces: ['{namespace}']
tables: [seen]
setup: CREATE TABLE seen (value text)
events:
  Seen: INSERT INTO seen VALUES (json_extract('{{}}', :data))
"""


class Scene:
    """A cluster of two members, and the target of its link."""

    def __init__(self, folder: str, cluster: Cluster) -> None:
        self.folder, self.cluster, self.node = folder, cluster, cluster[1]
        self.target = Member(f"{folder}/target", env={"WEIR_MAX_EVENT_BYTES": "4096"})
        self.target.start_with()
        self.labels: dict[str, str] = {}
        self.names: set[str] = set()

    def marker(self, label: str) -> str:
        text = base64.b32encode(random.Random(label).randbytes(30)).decode()
        self.labels[text] = label
        return text

    def name(self, feature: str) -> str:
        self.names.add(f"{ROOT}/{feature}")
        return f"{ROOT}/{feature}"

    def produce(self, feature: str, *options: str, padding: int = 0, count: int = 2) -> None:
        data = [self.marker(f"{feature}: data") + "x" * padding] * count
        attributes = ("--attr", "type=Seen", "--attr", f"to={self.marker(f'{feature}: attribute')}")
        self.node.produce(self.name(feature), *data, options=(*attributes, *options))

    def queue(self, feature: str, *options: str) -> None:
        self.node.weir("subscriptions", "create", feature, "-n", self.name(feature), *options)
        self.produce(feature)

    def take(self, name: str) -> dict[str, list[str]]:
        page = post(self.node, f"/subscriptions/{name}/next?wait=20s", status=200).json()
        return {"leases": [job["lease"] for job in page["events"]]}

    def nack(self, name: str, leases: dict[str, list[str]], query: str = "") -> None:
        body = leases | {"reason": f"bad address {self.marker(f'{name}: reason')}"}
        post(self.node, f"/subscriptions/{name}/nack{query}", json.dumps(body), status=200)

    def wait_parked(self, name: str) -> None:
        parked = ("-n", f"/$weir/parked/{name}")
        wait_until(lambda: len(self.node.events(*parked)) == 2, f"parked jobs of {name}", SECONDS)

    def park(self, name: str) -> None:
        self.queue(name, "--attempts", "1")
        for _ in range(2):
            self.nack(name, self.take(name))
        self.wait_parked(name)

    def follower(self, part: str) -> Any:
        rows = ask(self.node, "GET", "/followers").json()["followers"]
        return next((row for row in rows if part in row["name"]), {})

    def wait_reason(self, part: str, text: str) -> None:
        wait_until(
            lambda: text in (self.follower(part).get("reason") or ""), f"{part}'s reason", SECONDS
        )

    def nodes(self) -> list[Server]:
        return [*self.cluster.running(), self.target]

    def survivors(self) -> list[str]:
        found = []
        for number, node in enumerate(self.nodes(), 1):
            read = ("consume", "-n", "**", "-n", "/$weir/**", "--output")
            places = {
                "files": contents(node.data),
                "events": [node.weir(*read, form, binary=True).stdout for form in ("raw", "json")],
                "followers": [node.weir("followers", "-o", "json").stdout.encode()],
                "log": [node.process.stderr.text().encode()],
            }
            for place, texts in places.items():
                labels = map(self.labels.get, found_in(texts, self.labels))
                found += [f"{label}, in the {place} of node {number}" for label in labels]
        return found


# --- Features ------------------------------------------------------------------------------------


def produce_in_every_way(scene: Scene) -> None:
    patient = ("--timeout", f"{SECONDS}s")
    scene.produce("plain")
    scene.produce("numbered", "--expect", "0", *patient)
    scene.produce("keyed", "--key", scene.marker("key"), *patient)
    scene.produce("local", "--key", scene.marker("local key"), "--local")
    scene.produce("producer", "--producer", "shop", *patient)
    scene.produce("expired", "--ttl", "1s")
    scene.produce("timer", "--delay", "1h", "--key", scene.marker("timer's key"), count=1)
    scene.produce("fired", "--delay", "1ms", count=1)
    scene.produce("cancelled", "--delay", "1h", count=1)
    timers = ask(scene.node, "GET", "/timers").json()["timers"]
    [timer] = [timer for timer in timers if timer["namespace"] == scene.name("cancelled")]
    scene.node.weir("timers", "cancel", timer["id"])
    wait_until(lambda: scene.node.events("-n", scene.name("fired")), "the fired timer", SECONDS)
    conflict = ("-n", scene.name("numbered"), "-d", scene.marker("conflict"), "--expect", "0")
    expect(scene.node.weir("produce", *conflict, status=None).status != 0, "no conflict")


def fail_jobs(scene: Scene) -> None:
    scene.queue("delayed")
    for _ in range(2):
        scene.nack("delayed", scene.take("delayed"), "?delay=1h")
    for name in "parked", "retried", "reparked", "replayed", "discarded", "deleted":
        scene.park(name)
    for action, name in ("retry", "retried"), ("retry", "reparked"), ("replay", "replayed"):
        scene.node.weir("subscriptions", action, name)
    for _ in range(2):
        scene.nack("reparked", scene.take("reparked"))
    scene.wait_parked("reparked")
    scene.node.weir("subscriptions", "discard", "discarded", "--yes")
    scene.node.weir("subscriptions", "delete", "deleted", "--yes")
    scene.wait_reason("delayed", scene.marker("delayed: reason"))


def run_commands(scene: Scene) -> None:
    for name, script in ("answered", "cat"), ("refused", "cat >&2; exit 1"):
        scene.queue(name, "--attempts", "1")
        scene.name(f"{name}/reply")
        words = ("--subscription", name, "--reply", "--reply-errors", "--stop-when-empty")
        scene.node.weir("exec", *words, "--", "sh", "-c", script)
        expect_equal(len(scene.node.events("-n", f"{ROOT}/{name}/reply")), 2, "replies")


def use_redis(scene: Scene) -> None:
    key = scene.name("redis")
    with Resp(scene.node.port) as redis:
        ids = [
            redis.call("XADD", key, "*", "to", scene.marker(f"redis: {fate}"))
            for fate in ("trimmed", "deleted", "pending")
        ]
        answers = [
            redis.call("XGROUP", "CREATE", key, "mail", "0"),
            redis.call("XREADGROUP", "GROUP", "mail", "worker", "STREAMS", key, ">"),
            redis.call("XTRIM", key, "MAXLEN", "2"),
            redis.call("XDEL", key, ids[1]),
        ]
    expect(not any(isinstance(answer, Error) for answer in ids + answers), "an error", answers)


def call_webhooks(scene: Scene) -> None:
    for name, status in ("rejected", 500), ("held", 503):
        scene.queue(name, "--attempts", "1")
        answer = status, {"X-Error": scene.marker(f"{name}: answer")}
        with Webhook(lambda _, answer=answer: answer) as hook:  # type: ignore[misc]
            target = ("--to", hook.url, "--secret-file", hook.secret_file)
            once(scene.node, "connect", name, "-n", scene.name(name), *target, status=None)
    scene.wait_parked("rejected")
    scene.wait_reason("held.outage", "503")


def project(scene: Scene) -> None:
    for name, options in ("stuck", ()), ("skipping", ("--on-misfit", "skip")):
        scene.produce(name)
        file = pathlib.Path(scene.folder, f"{name}.yaml")
        file.write_text(PROJECTION.format(namespace=scene.name(name)))
        projection = Connector(
            scene.node, "project", str(file), "--to", f"sqlite:{file}.db", *options
        )
        scene.wait_reason(name, scene.marker(f"{name}: data"))
        projection.kill()


def process(scene: Scene) -> None:
    scene.produce("processed")
    names = {"position": scene.name("position"), "into": scene.name("results")}
    client = Client("python", scene.node)
    client.send("process", patterns=[scene.name("processed")], **names)
    wait_until(lambda: scene.follower("position"), "the processor's bookmark", SECONDS)
    scene.node.produce(scene.name("processed"), "fail")
    client.take("error")
    reason = json.dumps({"reason": scene.marker("processor: reason"), "ended": True})
    post(scene.node, f"/followers/{scene.follower('position')['name']}/report", reason, status=200)


def link(scene: Scene) -> None:
    scene.produce("copied")
    scene.produce("misfit", padding=5000)
    patterns = ("--send", scene.name("copied"), "--send", scene.name("misfit"))
    for options, reason in ((), "cannot copy"), (("--on-misfit", "skip"), "skipped"):
        running = link_tools.link(scene.node, scene.target, *patterns, *options)
        scene.wait_reason("link.shop", reason)
        running.kill()


# --- Tests ---------------------------------------------------------------------------------------


def remove(node: Server, *options: str) -> str:
    result = node.weir("rm", *options, "--yes", "--output", "json", seconds=SECONDS)
    return str(json.loads(result.stdout)["removal"])


def check_erasure(folder: str, erase: Callable[[Scene, Server], str], restarts: bool) -> None:
    with Cluster(folder, 2, "--follower-timeout=1s") as cluster:
        scene = Scene(folder, cluster)
        features = produce_in_every_way, fail_jobs, run_commands, use_redis, call_webhooks
        for feature in *features, project, process, link:
            feature(scene)
        kept = scene.marker("another customer")
        scene.node.produce(f"{ROOT}0", kept)
        cluster.wait_equal()
        if restarts:  # moves the bytes from write-ahead logs to compressed tables
            cluster[1].stop()
            cluster[2].kill()
            cluster.start()
            cluster.wait_equal()
        seen = scene.survivors()
        for label in "plain: data", "plain: attribute", "parked: reason", "timer: data":
            expect(f"{label}, in the files of node 2" in seen, "the search is blind", label)
        expect("parked: reason, in the events of node 2" in seen, "the search is blind")

        cluster[2].weir("rm", "--wait", erase(scene, cluster[1]), seconds=SECONDS)
        erase(scene, scene.target)
        places = [f"{place} of node {n}" for n in (1, 2) for place in ("files", "events")]
        expect_equal(scene.survivors(), [f"another customer, in the {at}" for at in places])


@test
def nothing_outlasts_the_erasure_of_a_tree_after_restarts(folder: str) -> None:
    check_erasure(folder, lambda _, node: remove(node, "--tree", ROOT, "--now"), restarts=True)


@test
def nothing_outlasts_the_erasure_of_each_namespace(folder: str) -> None:
    def erase(scene: Scene, node: Server) -> str:
        *others, last = sorted(scene.names)
        for name in others:
            remove(node, "--namespace", name)
        return remove(node, "--namespace", last, "--now")

    check_erasure(folder, erase, restarts=False)


def nack(worker: Any, job: str, reason: str) -> None:
    worker.popen.stdin.write(f"nack {job} 1h {reason}\n".encode())


@test
def a_job_that_fails_after_its_erasure_leaves_no_reason(folder: str) -> None:
    with Cluster(folder, 1, "--follower-timeout=1s") as cluster:
        scene = Scene(folder, cluster)
        scene.node.produce("/other", "1", "2")
        scene.produce("late", count=1)
        late = {}
        for name, attempts in ("parks", "1"), ("delays", "10"):
            options = ("-n", "/other", "-n", scene.name("late"), "--attempts", attempts)
            words = ("--subscription", name, *options, "--ack", "manual", "-o", "json")
            worker = scene.node.weir_start("consume", *words, stdin=subprocess.PIPE)
            wait_until(lambda out=worker.stdout: len(out.lines()) == 3, "three jobs", SECONDS)
            *others, own = [json.loads(line)["id"] for line in worker.stdout.lines()]
            for job in others:
                nack(worker, job, "no stock")
            scene.wait_reason(name, "no stock")
            late[name] = worker, own
        remove(scene.node, "--tree", ROOT, "--now")
        for name, (worker, job) in late.items():
            nack(worker, job, scene.marker(f"{name}: reason"))
            worker.popen.stdin.close()
            worker.wait(SECONDS)
            scene.wait_reason(name, "its jobs fail")
        scene.node.restart()
        expect_equal(scene.survivors(), [])


if __name__ == "__main__":
    main()
