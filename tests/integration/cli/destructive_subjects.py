"""The things that destructive commands act on. Each subject makes its state under a name of its
own, so that many can share a cluster, and describes in one line how much of that state is left.
"""

import atexit
import json
import os
import re
import signal
import subprocess
from base64 import b64decode
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from harness import archives
from harness.backups import generations, verified
from harness.cluster import Member
from harness.connectors import once, sqlite_rows
from harness.http_requests import ask, post
from harness.logins import SigningKey, write_key_set
from harness.mqtt import persistent
from harness.resp_client import Resp
from harness.webhook_server import Webhook
from harness.weir_test import Result, expect, wait_until

LIMIT = 60  # seconds, for a machine that stalls
UNCONFIRMED = 9  # the exit status of an import that a slow member has not confirmed
DOCUMENT = {"Accept": "application/json"}


class Node(Member):
    admin_token = ""  # for HTTP


@dataclass
class World:
    folder: str
    nodes: list[Node]  # of the cluster that has the subjects
    hub: Node  # the other end of links


def read_events(node: Node, pattern: str, **query: str) -> list[dict[str, Any]]:
    pairs = {"namespace": pattern, "on-gone": "continue", **query}
    target = "/events?" + "&".join(f"{key}={quote(value)}" for key, value in pairs.items())
    return ask(node, "GET", target, headers=DOCUMENT).json()["events"]


def read_texts(node: Node, pattern: str, **query: str) -> str:
    return "".join(event["data"] for event in read_events(node, pattern, **query)) or "-"


def unfinished_jobs(node: Node, subscription: str, namespace: str) -> str:
    answer = ask(node, "GET", f"/subscriptions/{quote(subscription)}", status=None)
    if answer.status != 200:
        return "none" if answer.status == 404 else repr(answer)
    return read_texts(node, namespace, **{"from": answer.json()["cursor"]})


class Subject:
    """The events a, b, c and d in {ns}, with the ids {a} to {d}. The namespace below has z."""

    untouched = "abcdz"  # the result of `left` before any command
    changes_members = False  # so it cannot share a cluster of several nodes

    def __init__(self, world: World, name: str) -> None:
        self.world, self.node, self.name, self.ns = world, world.nodes[0], name, f"/{name}"
        self.path = os.path.join(world.folder, name)
        self.values = {"name": name, "ns": self.ns, "path": self.path}

    def add_events(self, letters: str) -> None:
        for letter in letters:
            self.values[letter] = post(self.node, f"/events{self.ns}", letter).json()["id"]

    def prepare(self) -> None:
        self.add_events("abcd")
        post(self.node, f"/events{self.ns}/below", "z")

    def proceed(self) -> None:
        """Changes the state after the clone and the backup were made."""

    def diverge(self, copy: Node) -> None:
        """Changes the state at a clone or a restored cluster."""

    def left(self, node: Node) -> str:
        return read_texts(node, self.ns) + read_texts(node, f"{self.ns}/below").strip("-")


class Stream(Subject):
    """The same as numbered events, with Redis ids."""

    def add_events(self, letters: str) -> None:
        with Resp(self.node.port) as client:
            for letter in letters:
                self.values[letter] = client.call("XADD", self.ns, "*", "data", letter).decode()


class Timers(Subject):
    """The timers a, b, c and d wait for {ns}."""

    untouched = "abcd"

    def prepare(self) -> None:
        for letter in "abcd":
            self.values[letter] = post(self.node, f"/events{self.ns}?delay=1d", letter).json()["id"]

    def left(self, node: Node) -> str:
        timers = ask(node, "GET", f"/timers?namespace={self.ns}").json()["timers"]
        return "".join(timer["data"] for timer in timers) or "-"


class Policy(Subject):
    """A policy keeps the last four events."""

    untouched = "abcdz, last 4"

    def prepare(self) -> None:
        super().prepare()
        self.node.weir("retention", "set", self.ns, "--last", "4", "--yes")

    def left(self, node: Node) -> str:
        policies = node.weir("retention", "list", "--output", "json").json_lines()
        limit = next((f"last {p['last']}" for p in policies if p["pattern"] == self.ns), "no limit")
        return f"{super().left(node)}, {limit}"


class Token(Subject):
    """A token may consume {ns}."""

    untouched = "consume"

    def prepare(self) -> None:
        self.node.weir("access", "add", self.name, "--consume", self.ns)

    def left(self, node: Node) -> str:
        for token in node.weir("access", "list", "--output", "json").json_lines():
            if token["name"] == self.name:
                rights = [right for right in ("consume", "produce", "monitor") if token.get(right)]
                return " ".join(rights + ["expires"] * bool(token.get("expires")))
        return "none"


class Source(Subject):
    """A source of logins has a rule."""

    untouched = "rule source"

    def prepare(self) -> None:
        terms = ("--issuer", f"https://{self.name}.invalid", "--audience", "weir")
        keys = write_key_set(self.path, SigningKey())
        self.node.weir("access", "trust", self.name, *terms, "--keys", keys)
        rule = ("--from", self.name, "--anyone", "--consume", self.ns)
        self.node.weir("access", "add", f"{self.name}.rule", *rule)

    def left(self, node: Node) -> str:
        rows = node.weir("access", "list", "--output", "json").json_lines()
        kinds = [row["kind"] for row in rows if self.name in (row["name"], row.get("source"))]
        return " ".join(sorted(kinds)) or "none"


class Device(Subject):
    """An MQTT session is offline."""

    untouched = "abcdz, offline"

    def prepare(self) -> None:
        super().prepare()
        persistent(self.node.port, self.name).disconnect()

    def left(self, node: Node) -> str:
        sessions = node.weir("mqtt", "sessions", "--output", "json").json_lines()
        state = next((s["state"] for s in sessions if s["client_id"] == self.name), "no session")
        return f"{super().left(node)}, {state}"


class Jobs(Subject):
    """A durable subscription has not begun."""

    untouched = "abcd, to do abcd"
    options = "checkpoint-every=1&ack-wait=1h"

    def prepare(self) -> None:
        super().prepare()
        target = f"/subscriptions/{self.name}?namespace={self.ns}&{self.options}"
        ask(self.node, "PUT", target, status=201)

    def lease_next(self) -> str:
        answer = post(self.node, f"/subscriptions/{self.name}/next?wait=15s", status=200)
        return quote(answer.json()["events"][0]["lease"])

    def left(self, node: Node) -> str:
        return f"{read_texts(node, self.ns)}, to do {unfinished_jobs(node, self.name, self.ns)}"


class Leased(Jobs):
    """A worker holds a and b. One failure parks a job."""

    untouched = "abcd, to do abcd, parked -"
    options = Jobs.options + "&attempts=1"

    def prepare(self) -> None:
        super().prepare()
        self.values |= {"lease_a": self.lease_next(), "lease_b": self.lease_next()}

    def left(self, node: Node) -> str:
        return f"{super().left(node)}, parked {read_texts(node, f'/$weir/parked/{self.name}')}"


class Parked(Leased):
    """The jobs a and b are parked."""

    untouched = "parked ab, back -"

    def prepare(self) -> None:
        super().prepare()
        for lease in (self.values["lease_a"], self.values["lease_b"]):
            post(self.node, f"/subscriptions/{self.name}/nack?lease={lease}", status=200)
        parked = f"/$weir/parked/{self.name}"
        wait_until(lambda: read_texts(self.node, parked) == "ab", "the parked jobs", LIMIT)

    def left(self, node: Node) -> str:
        """Two nodes at once may put a job back twice, as the manual says."""
        retries = read_events(node, f"/$weir/retry/{self.name}")
        wrapped = b"".join(b64decode(event["data_base64"]) for event in retries)
        retried = {letter for letter in "ab" if self.values[letter].encode() in wrapped}
        replayed = set(read_texts(node, self.ns)[4:])
        parked = read_texts(node, f"/$weir/parked/{self.name}")
        return f"parked {parked}, back {''.join(sorted(retried | replayed)) or '-'}"


class Group(Stream):
    """The Redis group g has given a to the consumer w."""

    untouched = "abcd, to do abcd"

    def prepare(self) -> None:
        super().prepare()
        with Resp(self.node.port) as client:
            client.call("XGROUP", "CREATE", self.ns, "g", "0")
            client.call("XREADGROUP", "GROUP", "g", "w", "COUNT", 1, "STREAMS", self.ns, ">")

    def left(self, node: Node) -> str:
        jobs = unfinished_jobs(node, f"g@{quote(self.ns, safe='')}", self.ns)
        return f"{read_texts(node, self.ns)}, to do {jobs}"


class Program(Subject):
    """A signed program is published."""

    untouched = "published"

    def prepare(self) -> None:
        command = ("openssl", "genpkey", "-algorithm", "ed25519", "-out", self.path)
        subprocess.run(command, check=True)
        with open(f"{self.path}.sh", "w", encoding="ascii") as script:
            script.write("#!/bin/sh\n")
        self.node.weir("run", "add", self.name, f"{self.path}.sh", "--sign-key", self.path)

    def left(self, node: Node) -> str:
        return "published" if read_events(node, f"/programs/{self.name}")[-1]["data"] else "removed"


class Copy(Subject):
    """Earlier runs have copied a and b, but not c and d. A clone has a, and then its own x."""

    def copy_events(self) -> None:
        raise NotImplementedError

    def prepare(self) -> None:
        self.add_events("a")
        self.copy_events()

    def proceed(self) -> None:
        self.add_events("b")
        self.copy_events()
        self.add_events("cd")

    def diverge(self, copy: Node) -> None:
        post(copy, f"/events{self.ns}", "x")


class CursorFile(Copy):
    untouched = "to do cd"

    def copy_events(self) -> None:
        self.node.weir("consume", "-n", self.ns, "--cursor-file", self.path)

    def left(self, node: Node) -> str:
        with open(self.path, encoding="ascii") as file:
            return "to do " + read_texts(self.node, self.ns, **{"from": file.readline().strip()})


class ExportFile(Copy):
    untouched = "ab"

    def copy_events(self) -> None:
        self.node.weir("export", self.path, "-n", self.ns)

    def left(self, node: Node) -> str:
        with open(self.path, encoding="utf-8") as file:
            return "".join(json.loads(line).get("data", "") for line in file)


class Archive(Copy):
    untouched = "ab, to do cd"

    def copy_events(self) -> None:
        options = ("-n", self.ns, "--bookmark", f"export.{self.name}")
        self.node.weir("export", f"{self.path}/", *options, seconds=LIMIT)

    def left(self, node: Node) -> str:
        jobs = unfinished_jobs(node, f"export.{self.name}", self.ns)
        return f"{''.join(archives.data_of(archives.events_of(self.path)))}, to do {jobs}"


class Backup(Copy):
    """Each run so far has begun a generation, and keeps the earlier generations for a year."""

    untouched = "2 generations"

    def copy_events(self) -> None:
        self.node.weir("backup", self.path, "--keep", "365d", "--renew", "now", seconds=LIMIT)

    def left(self, node: Node) -> str:
        return f"{len(generations(self.path))} generations" if verified(self.path) else "unusable"


class Projection(Copy):
    untouched = "ab, to do cd"

    def copy_events(self) -> None:
        self.values["projection"] = f"--name {self.name} -n {self.ns} --to sqlite:{self.path}"
        once(self.node, "project", *self.values["projection"].split())

    def left(self, node: Node) -> str:
        rows = sqlite_rows(self.path, "SELECT data FROM weir_events ORDER BY data")
        jobs = unfinished_jobs(node, f"process.{self.name}", self.ns)
        return f"{''.join(data for data, in rows) or '-'}, to do {jobs}"


class Posted(Copy):
    """A webhook, whose receiver ignores duplicates."""

    untouched = "ab, to do cd"

    def prepare(self) -> None:
        self.receiver = Webhook()
        self.receiver.start()
        atexit.register(self.receiver.__exit__)
        target = f"--to {self.receiver.url} --secret-file {self.receiver.secret_file}"
        self.values["webhook"] = f"{self.name} -n {self.ns} {target}"
        super().prepare()

    def copy_events(self) -> None:
        once(self.node, "connect", *self.values["webhook"].split())

    def left(self, node: Node) -> str:
        texts = sorted({request.event["data"] for request in self.receiver.requests})
        return f"{''.join(texts)}, to do {unfinished_jobs(node, self.name, self.ns)}"


class Sent(Copy):
    """A link sends to the hub. The namespace below has z, which the link does not copy."""

    untouched = "copied ab, to do cd"
    direction = "--send"

    def ends(self, node: Node) -> tuple[Node, Node]:
        """Returns the source and the target of a link that runs at this node."""
        return node, self.world.hub

    def add_events(self, letters: str) -> None:
        self.ends(self.node)[0].produce(self.ns, *letters)

    def prepare(self) -> None:
        remote = f"--remote 127.0.0.1:{self.world.hub.port} --heartbeat 500ms"
        self.values["link"] = f"{self.name} {remote} {self.direction} {self.ns}"
        self.ends(self.node)[0].produce(f"{self.ns}/below", "z")
        super().prepare()

    def copy_events(self) -> None:
        link = self.run_link(self.node, "link", "run", *self.values["link"].split())
        expect(link.status == 0, "the link has failed", link)

    def run_link(self, node: Node, *words: str) -> Result:
        """Stops the link when it has caught up (0), needs a reset (1) or lacks its hub (3)."""
        source, target = self.ends(node)

        def last_run() -> list[str]:
            positions = read_events(target, f"/.links/{self.name}", last="1")
            return [json.loads(position["data"])["run"] for position in positions]

        def find_status() -> list[int]:
            if not link.is_running():
                return [link.wait()]
            if re.search(r"`weir link reset'.*\(will retry\)", link.stderr.text()):
                return [1]
            if not self.world.hub.process.is_running():
                return [3] * (f":{self.world.hub.port}" in link.stderr.text())
            has_caught_up = unfinished_jobs(source, f"link.{self.name}", self.ns) == "-"
            return [0] * (has_caught_up and last_run() != before)

        before = last_run() if target.process.is_running() else []
        link = node.weir_start(*words)
        (status,) = wait_until(find_status, f"an end of weir {' '.join(words)}", LIMIT)
        link.signal(signal.SIGTERM)
        link.wait(LIMIT)
        return Result(words, status, "", link.stderr.text())

    def left(self, node: Node) -> str:
        source, target = self.ends(node)
        jobs = unfinished_jobs(source, f"link.{self.name}", self.ns)
        return f"copied {read_texts(target, self.ns)}, to do {jobs}"


class Received(Sent):
    """The same from the hub."""

    direction = "--receive"

    def ends(self, node: Node) -> tuple[Node, Node]:
        return self.world.hub, node

    def diverge(self, copy: Node) -> None:
        pass


class Restored(Subject):
    """{path} is a backup, and {path}.new does not exist. {data} is the directory of a node."""

    untouched = "nothing"

    def prepare(self) -> None:
        super().prepare()
        self.node.weir("backup", self.path, seconds=LIMIT)
        self.values["data"] = self.node.data

    def left(self, node: Node) -> str:
        if not os.path.exists(f"{self.path}.new"):
            return "nothing"
        restored = Node(f"{self.path}.node")
        restored.data = f"{self.path}.new"
        wait_until(restored.start_with().may_produce, "the restored node", LIMIT)
        texts = super().left(restored)
        restored.stop(LIMIT)
        return texts


class Imported(Subject):
    """{path} has the events a to d of the hub. An import has stored a, which was then removed."""

    untouched = "-"

    def prepare(self) -> None:
        hub = self.world.hub
        hub.produce(self.ns, "a")
        exported = hub.weir("export", "-", "-n", self.ns).stdout
        result = self.node.weir("import", "-", stdin=exported, status=None, seconds=LIMIT)
        expect(result.status in (0, UNCONFIRMED), "the import has failed", result)
        self.node.weir("rm", "-n", self.ns, "--yes")
        hub.produce(self.ns, *"bcd")
        hub.weir("export", self.path, "-n", self.ns)

    def left(self, node: Node) -> str:
        """Two imports at once may store an event twice, and then say so."""
        return "".join(sorted(set(read_texts(node, self.ns))))


class Intact(Subject):
    """The cluster needs no repair. {counter} is that of the event a."""

    def prepare(self) -> None:
        super().prepare()
        self.values["counter"] = str(int(self.values["a"][:20]))

    def left(self, node: Node) -> str:
        status = node.cluster_status()
        is_well = status["may_produce"] and not status["alarms"]
        return super().left(node) if is_well else json.dumps(status)


class Members(Subject):
    """Names the retired actors, if all other nodes take plain and numbered events."""

    untouched = "abcdz, retired -"
    changes_members = True

    def prepare(self) -> None:
        super().prepare()
        self.values["hosts"] = ",".join(f"127.0.0.1:{node.port}" for node in self.world.nodes)

    def retired_actors(self) -> list[int]:
        """Asks every node, because a retired node does not learn of later changes."""
        members = [m for node in self.world.nodes for m in node.cluster_status()["members"]]
        return sorted({member["actor"] for member in members if member["state"] == "retired"})

    def left(self, node: Node) -> str:
        if node not in self.world.nodes:  # a clone, or a restored cluster without the old members
            return f"{super().left(node)}, retired -" if node.may_produce() else "no writes"
        retired = self.retired_actors()
        for actor, each in enumerate(self.world.nodes, 1):
            numbered = f"/events/numbered?expect=any&timeout={LIMIT}s"
            targets = () if actor in retired else ("/events/plain", numbered)
            answers = (ask(each, "POST", path, status=None, seconds=2 * LIMIT) for path in targets)
            if any(answer.status != 201 for answer in answers):
                return f"node {actor} takes no events"
            if targets and super().left(each) != Subject.untouched:
                return f"node {actor} has {super().left(each)}"
        return f"{Subject.untouched}, retired {''.join(map(str, retired)) or '-'}"
