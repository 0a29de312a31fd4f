"""Runs a hub of three nodes and three linked sites under faults, and checks every copy.

Each site sends its sales to the hub, and receives the hub's prices and the other sites' sales. The
patterns of each direction also match the copies of the other one, so an echo would show. The first
site has two processes for its link, and the third copies in stable order.

The run consists of rounds. In each, nodes and links are killed and paused, lines are cut and
slowed, one site is restored from a backup, another is wiped, and a token is rotated. Then all is
healed, and each node must hold exactly the events that belong there, in their writers' order.
"""

import contextlib
import functools
import os
import random
import shutil
import signal
import threading
import time
from collections.abc import Callable, Iterator
from http.client import HTTPException

from harness.cluster import Cluster, Member, Node, secret_env
from harness.fault_proxy import FaultProxy
from harness.faults import Faults
from harness.http_requests import post
from harness.weir_test import (
    CLI,
    SERVER,
    Failure,
    Process,
    Server,
    expect,
    processes,
    run_weir,
    wait_until,
)

ROUND_SECONDS = 30
SETTLE_SECONDS = 120
WRITE_EVERY_SECONDS = 0.4
CHECK_EVERY_SECONDS = 1.0
FREEZE_SECONDS_MAX = 8
NOT_FOUND = 5
SALES = {"/sales/plain": "", "/sales/numbered": "?expect=any"}
SEND = ("--send", "/sales/**", "--send", "/prices/**", "--send", "/shops/**")
RECEIVE = ("--receive", "/prices/**", "--receive", "/shops/**")

Log = Callable[[str], None]
Steps = Iterator[None]  # a procedure of the operator, which yields whenever it waits
Row = tuple[str, str, bool]  # an event: its data, its copied-via, and whether it has a number
Holdings = dict[str, list[Row]]  # by namespace


def make_data(chance: random.Random, serial: int) -> str:
    """A few events are large enough to spend seconds on a slow line."""
    return f"{serial} " + chance.randbytes(8000 if chance.random() < 0.02 else 8).hex()


def read_holdings(node: Server, env: dict[str, str]) -> Holdings:
    result = node.weir("consume", "-n", "/**", "--output", "json", env=env, status=None, seconds=60)
    holdings: Holdings = {}
    for event in result.json_lines() if result.status == 0 else []:
        via = (event["attributes"] or {}).get("copied-via", "")
        holdings.setdefault(event["namespace"], []).append((event["data"], via, "number" in event))
    return holdings


def copied(rows: list[Row], link: str) -> list[Row]:
    return [(data, f"{via},{link}" if via else link, number) for data, via, number in rows]


def describe_difference(place: str, actual: Holdings, expected: Holdings) -> str | None:
    for name in sorted(actual.keys() | expected.keys()):
        has, wants = actual.get(name, []), expected.get(name, [])
        if has != wants:
            pairs = enumerate(zip(has, wants))
            at = next((i for i, (a, b) in pairs if a != b), min(len(has), len(wants)))
            found, wanted = ([(r[0][:20], *r[1:]) for r in x[at : at + 3]] for x in (has, wants))
            counts = f"{len(has)} events instead of {len(wants)}"
            return f"{place} has {counts} in {name}; from index {at} on {found}, not {wanted}"
    return None


def wait_steps(seconds: float) -> Steps:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield


def repeat_steps(start: Callable[[], Process], statuses: tuple[int, ...] = (0,)) -> Steps:
    """Runs a command again and again, until it exits with one of these statuses."""
    while True:
        process = start()
        while process.is_running():
            yield
        if process.wait() in statuses:
            return
        yield from wait_steps(0.5)


class PriceWriter:
    """Writes one namespace at one node of the hub. It never repeats an event."""

    def __init__(self, node: Node, namespace: str, query: str, token: str, seed: int) -> None:
        self.node, self.namespace, self.query = node, namespace, query
        self.headers = {"Authorization": f"Bearer {token}"}
        self.chance = random.Random(f"{seed} {namespace}")
        self.serial = 0
        self.acknowledged: list[str] = []

    def write(self) -> bool:
        self.serial += 1
        data, target = make_data(self.chance, self.serial), f"/events{self.namespace}{self.query}"
        with contextlib.suppress(OSError, HTTPException):
            if post(self.node, target, data, self.headers, None).status == 201:
                self.acknowledged.append(data)
                return True
        return False

    def expected(self, held: list[Row]) -> list[Row]:
        """An event without an acknowledgement may be stored once, at any place."""
        prices, known = list(self.acknowledged), set(self.acknowledged)
        for index, (data, _, _) in enumerate(held):
            if data not in known:
                prices.insert(index, data)
                known.add(data)
        return [(data, "", bool(self.query)) for data in prices]

    def run(self, stopping: threading.Event) -> None:
        while not stopping.wait(WRITE_EVERY_SECONDS):
            self.write()


class Site:
    """A node, its line to the hub, the processes of its link, and the sales that it has taken."""

    def __init__(self, hub: Cluster, number: int, seed: int) -> None:
        self.number, self.name = number, f"shop{number}"
        self.node = Member(os.path.join(hub.folder, self.name))
        self.line = FaultProxy()
        for node in hub.nodes.values():
            self.line.add(node.number)
            self.line.set_target(node.number, node.port)
        self.token_file = os.path.join(self.node.folder, "token")
        self.token_name = ""
        self.send = (*SEND, "--send-into", f"/shops/{number}")
        self.links: list[Process | None] = [None] * (2 if number == 1 else 1)
        self.is_frozen = False
        self.is_wiped = False  # and its link is not reset yet
        self.has_asked_for_reset = False
        self.chance = random.Random(f"{seed} {self.name}")
        self.sales: dict[str, list[str]] = {namespace: [] for namespace in SALES}
        self.destroyed: list[set[str]] = []  # by each restore or wipe
        self.uncertain: set[str] = set()  # the node's answer left open whether they are stored
        self.node.start_with()

    def start_link(self, action: str, *options: str) -> Process:
        remote = ",".join(f"127.0.0.1:{port}" for port in self.line.ports.values())
        return self.node.weir_start(
            *("link", action, self.name, "--remote", remote, "--heartbeat", "1s"),
            *("--remote-token-file", self.token_file),
            *("--order", "stable" if self.number == 3 else "arrival", *options),
        )

    def supervise(self) -> None:
        """Restarts killed links. None ends by itself, or asks for a reset without a wipe."""
        for index, link in enumerate(self.links):
            said = link.stderr.text() if link else ""
            if link and not link.is_running():
                expect(link.wait() == -signal.SIGKILL, f"{self.name}'s link has ended", said)
            if " was wiped" in said:
                expect(self.is_wiped, f"{self.name}'s link asks for a reset", said)
                self.has_asked_for_reset = True
            if not (link and link.is_running()) and not self.has_asked_for_reset:
                self.links[index] = self.start_link("run", *self.send, *RECEIVE)

    def kill_links(self) -> None:
        for link in filter(None, self.links):
            link.kill()

    def revive(self) -> None:
        self.node.process.signal(signal.SIGCONT)
        self.is_frozen = False
        if not self.node.process.is_running():
            self.node.start()

    def write(self) -> bool:
        """Takes one sale for each namespace. Returns whether all are acknowledged."""
        if self.is_frozen or not self.node.process.is_running():
            return False
        statuses = set()
        for namespace, query in SALES.items():
            data = make_data(self.chance, len(self.sales[namespace]) + 1)
            status = post(self.node, f"/events{namespace}{query}", data, status=None).status
            self.sales[namespace].append(data)
            if status != 201:
                self.uncertain.add(data)
            statuses.add(status)
        return statuses == {201}

    def all_sales(self) -> set[str]:
        return {data for sales in self.sales.values() for data in sales}

    def destroy_data(self, saved: set[str]) -> None:
        self.node.kill()
        shutil.rmtree(self.node.data)
        self.destroyed.append(self.all_sales().difference(saved, *self.destroyed))

    def expected_sales(self, namespace: str, own: list[Row], sent: list[Row]) -> list[list[Row]]:
        """The sales that belong at the site, and at the hub, given the sales that these hold."""
        at_site, at_hub = ({row[0] for row in rows} for rows in (own, sent))
        sales = self.sales[namespace]
        sales = [d for d in sales if d not in self.uncertain or d in at_site or d in at_hub]
        unsent: set[str] = set()
        for destroyed in self.destroyed:  # only the newest of them can have missed the hub
            for data in reversed([data for data in sales if data in destroyed]):
                if data in at_hub:
                    break
                unsent.add(data)
        return [
            [(data, "", bool(SALES[namespace])) for data in sales if data not in missing]
            for missing in (set().union(*self.destroyed), unsent)
        ]


class LinkFaults(Faults):
    """The usual faults at the hub, and those of sites, links and lines."""

    def __init__(self, hub: Cluster, sites: list[Site], seed: int, log: Log) -> None:
        super().__init__(hub, random.Random(seed), log, FREEZE_SECONDS_MAX)
        self.sites = sites
        self.kinds = [(self.kill, 4), (self.kill_all, 0.5), (self.freeze, 3), (self.part, 3)]
        self.kinds += [(self.mute, 2), (self.kill_site, 2), (self.freeze_site, 2)]
        self.kinds += [(self.kill_link, 4), (self.freeze_link, 4)]
        self.kinds += [(self.cut_line, 3), (self.stop_line, 3), (self.tear_line, 3)]
        self.kinds += [(self.slow_line, 4)]

    def some_site(self, what: str) -> Site:
        site = self.chance.choice(self.sites)
        self.log(f"{what} of {site.name}")
        return site

    def kill_site(self) -> None:
        site, seconds = self.some_site("kill -9"), self.while_short()
        site.node.kill()
        self.lasting(seconds, site.revive)

    def freeze_site(self) -> None:
        site, seconds = self.some_site("freeze"), self.while_short()
        site.is_frozen = True
        site.node.process.signal(signal.SIGSTOP)
        self.lasting(seconds, site.revive)

    def kill_link(self) -> None:
        if link := self.chance.choice(self.some_site("kill -9 of a link").links):
            link.kill()

    def freeze_link(self) -> None:
        """Often for longer than a standby waits."""
        seconds = self.chance.uniform(0.1, FREEZE_SECONDS_MAX)
        if link := self.chance.choice(self.some_site("freeze of a link").links):
            link.signal(signal.SIGSTOP)
            self.lasting(seconds, lambda: link.signal(signal.SIGCONT))

    def cut_line(self) -> None:
        line = self.some_site("cut the line").line
        line.part([None], list(line.ports))
        self.lasting(self.while_short(), line.rejoin)

    def spoil_line(self, **what: object) -> None:
        """Sets a rule for the requests, for the answers, or for both."""
        line = self.some_site(f"{what} on the line").line
        requests = [(None, node) for node in line.ports]
        answers = [(node, None) for node in line.ports]
        for source, target in self.chance.choice([requests, answers, requests + answers]):
            line.rule(source, target, **what)
        self.lasting(self.while_short() + 1, line.heal)

    def stop_line(self) -> None:
        self.spoil_line(stopped=True)

    def tear_line(self) -> None:
        self.spoil_line(cut_after=int(10 ** self.chance.uniform(1, 3.5)))

    def slow_line(self) -> None:
        rate = int(10 ** self.chance.uniform(3, 4.5))
        self.spoil_line(bytes_per_second=rate, delay=round(self.chance.uniform(0, 0.5), 2))


class LinkRun:
    """One run on a hub that is ready, and on sites that have no links yet."""

    def __init__(self, hub: Cluster, sites: list[Site], seed: int, say: Log) -> None:
        self.hub, self.sites, self.say = hub, sites, say
        self.chance = random.Random(f"{seed} operator")
        self.faults = LinkFaults(hub, sites, seed, self.log)
        self.procedures: list[Steps] = []
        self.tokens_count = 0
        self.write_at = self.check_at = 0.0
        self.difference: str | None = None
        token = hub[1].weir("access", "add", "admin", "--admin").lines[0]
        self.admin = {"WEIR_TOKEN": token}
        self.writers = [PriceWriter(hub[n], f"/prices/{n}", "", token, seed) for n in hub.nodes]
        self.writers.append(PriceWriter(hub[2], "/prices/numbered", "?expect=any", token, seed))

    def log(self, text: str) -> None:
        with open(os.path.join(self.hub.folder, "faults"), "a", encoding="utf-8") as log:
            log.write(f"{time.time():.3f} {text}\n")

    # --- the operator ------------------------------------------------------------------------

    def restore(self, site: Site) -> Steps:
        backup = os.path.join(site.node.folder, f"backup{len(site.destroyed)}")
        site.revive()
        wait_until(site.node.may_produce, f"{site.name} is ready", 60)
        self.log(f"backup of {site.name}")
        site.node.weir("backup", backup, seconds=60)
        saved = site.all_sales()
        yield from wait_steps(self.chance.uniform(1, 8))
        self.log(f"restore of {site.name}")
        site.destroy_data(saved)
        path = os.path.dirname(SERVER) + ":" + os.environ["PATH"]
        run_weir("restore", backup, "--data-dir", site.node.data, env={"PATH": path}, seconds=60)
        site.revive()

    def wipe(self, site: Site) -> Steps:
        self.log(f"wipe of {site.name}")
        site.is_wiped = True
        site.destroy_data(set())
        site.revive()
        while not site.has_asked_for_reset:
            yield
        site.kill_links()
        site.links = [None] * len(site.links)
        for direction in (site.send, RECEIVE):
            options = (*direction, "--from", "beginning", "--yes")
            yield from repeat_steps(functools.partial(site.start_link, "reset", *options))
        self.log(f"the link of {site.name} is reset")
        site.is_wiped = site.has_asked_for_reset = False

    def rotate_token(self, site: Site) -> Steps:
        """Other nodes may learn of the new token, and of the removal, much later."""
        node = self.hub[self.chance.randint(1, 3)]
        attempts: list[Process] = []

        def access(*arguments: str) -> Process:
            return node.weir_start("access", *arguments, env=self.admin)

        def add() -> Process:
            self.tokens_count += 1
            rights = ("--link", site.name, "--produce", f"/shops/{site.number}/**")
            rights += ("--consume", "/prices/**", "--consume", "/shops/**")
            attempts.append(access("add", f"token{self.tokens_count}", *rights))
            return attempts[-1]

        yield from repeat_steps(add)
        with open(site.token_file + ".new", "w", encoding="ascii") as file:
            file.write(attempts[-1].stdout.text())
        os.replace(site.token_file + ".new", site.token_file)
        old, site.token_name = site.token_name, attempts[-1].arguments[3]
        if old:
            yield from repeat_steps(lambda: access("remove", old), (0, NOT_FOUND))
        self.log(f"{site.name} has {site.token_name}")

    def plan_round(self, seconds: int) -> None:
        def later(delay: float, steps: Steps) -> Steps:
            yield from wait_steps(delay)
            yield from steps

        restored, wiped = self.chance.sample(self.sites, 2)
        rotated = self.chance.choice(self.sites)
        for steps in (self.restore(restored), self.wipe(wiped), self.rotate_token(rotated)):
            self.procedures.append(later(self.chance.uniform(0.1, 0.7) * seconds, steps))

    def operate(self) -> bool:
        """Returns whether all procedures have ended."""
        self.procedures = [steps for steps in self.procedures if next(steps, True) is None]
        return not self.procedures

    # --- the check ---------------------------------------------------------------------------

    def find_difference(self) -> str | None:
        at_hub = {n: read_holdings(node, self.admin) for n, node in self.hub.nodes.items()}
        at_sites = [read_holdings(site.node, {}) for site in self.sites]
        for_hub: Holdings = {}
        for writer in self.writers:
            for_hub[writer.namespace] = writer.expected(at_hub[1].get(writer.namespace, []))
        for_sites: list[Holdings] = [{} for _ in self.sites]
        for site, holdings, expected in zip(self.sites, at_sites, for_sites):
            for namespace in SALES:
                name = f"/shops/{site.number}{namespace}"
                own, sent = holdings.get(namespace, []), at_hub[1].get(name, [])
                expected[namespace], sent = site.expected_sales(namespace, own, sent)
                for_hub[name] = copied(sent, site.name)
        found = [describe_difference(f"hub {n}", has, for_hub) for n, has in at_hub.items()]
        for site, holdings, expected in zip(self.sites, at_sites, for_sites):
            for name, rows in for_hub.items():
                if not name.startswith(f"/shops/{site.number}/"):
                    expected[name] = copied(rows, site.name)
            found.append(describe_difference(site.name, holdings, expected))
        return next(filter(None, found), None)

    def find_unwell_link(self) -> str | None:
        places = [(self.hub[1], self.admin, 3), *((site.node, {}, 1) for site in self.sites)]
        for node, env, count in places:
            rows = node.weir("link", "list", "--output", "json", env=env, status=None).json_lines()
            if [row["state"] for row in rows] != ["ok"] * count:
                return f"the links into {node.folder}: {rows}"
        return None

    def is_exact(self) -> bool:
        self.supervise()
        if time.monotonic() < self.check_at:
            return False
        self.difference = self.find_difference() or self.find_unwell_link()
        self.check_at = time.monotonic() + CHECK_EVERY_SECONDS
        return not self.difference

    # --- rounds ------------------------------------------------------------------------------

    def supervise(self) -> None:
        for site in self.sites:
            site.supervise()
        for process in processes:
            if process.arguments[0] != CLI:
                status = process.popen.poll()
                expect(status in (None, -signal.SIGKILL), f"a node exits with {status}")

    def tend(self) -> None:
        self.supervise()
        self.faults.tend()
        self.operate()
        if time.monotonic() >= self.write_at:
            self.write_at = time.monotonic() + WRITE_EVERY_SECONDS
            for site in self.sites:
                site.write()

    def settle(self) -> None:
        """The last event of each writer comes after any event that a fault has doubled."""
        wait_until(lambda: self.supervise() or self.operate(), "the operator", SETTLE_SECONDS)
        for writer in (*self.writers, *self.sites):
            wait_until(writer.write, "a last event", SETTLE_SECONDS)
        try:
            wait_until(self.is_exact, "exact copies", SETTLE_SECONDS)
        except Failure as failure:
            raise Failure(f"{failure}\n{self.difference}") from None

    def run_round(self, seconds: int) -> None:
        self.plan_round(seconds)
        stopping = threading.Event()
        threads = [threading.Thread(target=w.run, args=(stopping,)) for w in self.writers]
        for thread in threads:
            thread.start()
        try:
            end = time.monotonic() + seconds
            wait_until(lambda: self.tend() or time.monotonic() >= end, "a round", seconds + 600)
            self.log("heal")
            self.faults.heal()
        finally:
            stopping.set()
        for thread in threads:
            thread.join()
        self.settle()

    def run(self, seconds: int) -> None:
        wait_until(self.writers[-1].write, "the hub's voters", SETTLE_SECONDS)
        self.procedures = [self.rotate_token(site) for site in self.sites]
        wait_until(self.operate, "the first tokens", SETTLE_SECONDS)
        hub = self.hub[1]
        self.procedures = [repeat_steps(lambda: hub.weir_start("access", "on", env=self.admin))]
        wait_until(self.operate, "access is on", SETTLE_SECONDS)
        self.settle()
        for first in range(0, seconds, ROUND_SECONDS):
            length = min(ROUND_SECONDS, seconds - first)
            began = time.monotonic()
            self.run_round(length)
            self.say(f"{first + length} s: exact {time.monotonic() - began - length:.0f} s later")
        at_hub = read_holdings(self.hub[1], self.admin)
        sent = {row[0] for rows in at_hub.values() for row in rows}
        lost = sum(len(s.all_sales() - s.uncertain - sent) for s in self.sites)
        said = "".join(process.stderr.text() for process in processes)
        self.say(f"{len(sent)} events; destroyed before they were sent: {lost}")
        self.say(f"faults: {self.faults.counts}")
        words = ("taking over", "cut off", "stable order waits", "was restored from", "gone at")
        self.say(f"links said: { {word: said.count(word) for word in words} }")


def run_links(folder: str, seed: int, seconds: int, say: Log) -> None:
    """Raises Failure at the first violation."""
    with Cluster(folder, 3, env=secret_env(folder)) as hub, contextlib.ExitStack() as stack:
        sites = [Site(hub, number, seed) for number in (1, 2, 3)]
        for site in sites:
            stack.callback(site.line.close)
        LinkRun(hub, sites, seed, say).run(seconds)
