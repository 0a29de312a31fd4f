#!/usr/bin/env python3
"""Pastes docs/sites.md into a shell, and runs its application through cuts, crashes and lost
answers."""

import collections
import contextlib
import json
import os
import random
import re
import socket
import sqlite3
import subprocess
import threading
from pathlib import Path

from harness.cluster import Cluster, secret_env
from harness.pages import examples, expect_printed, read_page
from harness.pasting import SH_BLOCK, expect_shown, paste
from harness.weir_test import (
    CLI,
    Process,
    expect,
    expect_equal,
    main,
    slow_test,
    test,
    test_seed,
    wait_until,
)

PAGE = read_page("sites.md")
APPLICATION = "".join(SH_BLOCK.findall(PAGE.split("## The application\n")[1].split("\n## ")[0]))
FILES = dict(re.findall(r"(?ms)^cat > (\S+) <<'END'\n(.*?)^END$", APPLICATION))
PORTS = {"north": 3000, "south": 3001, "west": 3002}
PATH = f"{os.path.dirname(CLI)}:{os.environ['PATH']}"
SECONDS = 90

# How each answer to a sensor begins. "alarm" is the answer to the worker's produce.
ANSWERS = {"PUBACK": b"\x40\2", "PUBREC": b"\x50\2", "PUBCOMP": b"\x70\2", "scan": b"HTTP/1.1 2"}
LOSSES = [*ANSWERS, "alarm"]
CRASHES = ["node", "worker", "projection"]


class LossyLine:
    """A proxy to a node. It ends a connection instead of passing on an answer that is in `due`."""

    def __init__(self, node):
        self.node = node
        self.due = set()
        self.gate_connects = 0
        self.lock = threading.Lock()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with contextlib.suppress(OSError), client, self.node.connect() as server:
            server.settimeout(None)
            has_alarm = threading.Event()
            arguments = (client, server, has_alarm)
            threading.Thread(target=self._ask, args=arguments, daemon=True).start()
            with contextlib.suppress(OSError):
                while (answer := server.recv(65536)) and not self._loses(answer, has_alarm):
                    client.sendall(answer)
            client.shutdown(socket.SHUT_RDWR)

    def _ask(self, client, server, has_alarm):
        with contextlib.suppress(OSError):
            while request := client.recv(65536):
                if b"too warm" in request:
                    has_alarm.set()
                self.gate_connects += b"gate-" in request
                server.sendall(request)
        with contextlib.suppress(OSError):
            server.shutdown(socket.SHUT_RDWR)

    def _loses(self, answer, has_alarm):
        kinds = {kind for kind, start in ANSWERS.items() if answer.startswith(start)}
        with self.lock:
            lost = self.due & ({"alarm"} if has_alarm.is_set() else kinds)
            self.due -= lost
        return bool(lost)


class Store:
    """The page's programs at one store, and the results that its input must lead to."""

    def __init__(self, folder, name, node, token):
        self.folder, self.name, self.node = Path(folder, name), name, node
        self.line = LossyLine(node)
        self.env = {"PATH": PATH, "no_proxy": "*", **({"WEIR_TOKEN": token} if token else {})}
        self.pallets, self.celsius, self.alarms, self.first_line = 0, None, [], None
        self.readings, self.scanners, self.services = 0, [], {}
        self.folder.mkdir()
        script = APPLICATION.replace(f"localhost:{PORTS[name]}", f"127.0.0.1:{self.line.port}")
        if token:
            for program in ("mosquitto_pub", "curl"):
                options = re.search(rf"`{program}` as `(.*?)`", PAGE)[1].replace("TOKEN", token)
                script = script.replace(f" {program} ", f" {program} {options} ")
        subprocess.run(["bash", "-e", "-c", script], cwd=self.folder, check=True)
        self.thermometer = self.start("./thermometer", stdin=subprocess.PIPE)
        self.gate = self.start("./gate", stdin=subprocess.PIPE)

    def start(self, program, *arguments, stdin=subprocess.DEVNULL):
        return Process([program, self.name, *arguments], self.env, stdin, self.folder)

    def start_service(self, service):
        """The projection is the report's of the stock, without `--once`."""
        if service == "projection":
            line = re.search(r"(?s)(weir project .*?) \|\|", FILES["report"])[1]
            line = line.replace(" --once", "")
            words = ["sh", "-c", f". ./store.sh; table=stock; exec {line}", "sh", self.name]
            self.services[service] = Process(words, self.env, cwd=self.folder)
        else:
            self.services[service] = self.start("./worker")

    def crash(self, parts):
        for part in parts:
            (self.node if part == "node" else self.services[part]).kill()
        if "node" in parts:
            connects = self.line.gate_connects
            self.node.start(SECONDS)
            # The next input then finds the gate at a node that may not accept events yet.
            self.wait(lambda: self.line.gate_connects > connects, "the gate connects again")
        for part in parts:
            if part != "node":
                self.start_service(part)

    def measure(self, celsius):
        self.readings += 1
        time = f"2027-03-01T{self.readings // 60:02}:{self.readings % 60:02}Z"
        self.celsius = celsius
        if celsius > -15:
            self.alarms.append(f"{self.name} was too warm at {time}")
        line = json.dumps({"time": time, "celsius": celsius}) + "\n"
        self.first_line = self.first_line or line
        self.thermometer.popen.stdin.write(line.encode())

    def count(self, pallets):
        """The gate's messages are all equal, so only the protocol can tell a repeat."""
        self.gate.popen.stdin.write(b"1\n" * pallets)
        self.pallets += pallets

    def work(self, chance):
        for celsius in (-12.5, chance.randint(-25, -15), chance.randint(-25, -5)):
            self.measure(celsius)
        self.count(chance.randint(1, 30))
        amount = chance.choice([-1, 1]) * chance.randint(100, 999)
        self.scanners.append(self.start("./scanner", f"scan-{len(self.scanners)}", str(amount)))
        self.pallets += amount

    def read(self, kind):
        pattern = f"/stores/{self.name}/{kind}"
        return self.node.weir("consume", "-n", pattern, "--output", "raw", env=self.env).lines

    def stock(self):
        address = f"file:{self.folder / self.name}.db?mode=ro"
        try:
            with contextlib.closing(sqlite3.connect(address, uri=True)) as database:
                return dict(database.execute("SELECT * FROM stock"))
        except sqlite3.OperationalError:  # the projection has not made its table yet
            return {}

    def wait(self, condition, what):
        wait_until(condition, f"{self.name}: {what}", SECONDS)

    def wait_for_own_results(self):
        self.wait(lambda: len(set(self.read("temperature"))) == self.readings, "the readings")
        self.wait(lambda: set(self.read("alarms")) >= set(self.alarms), "the alarms")
        self.wait(lambda: self.stock().get(self.name) == self.pallets, f"{self.pallets} pallets")

    def settle(self):
        """Ends the day with a stale reading. mosquitto_pub exits only if its last line is the last
        to be answered, so both sensors get that line when they are connected."""
        self.wait_for_own_results()
        self.thermometer.popen.stdin.write(self.first_line.encode())
        self.count(1)
        self.wait_for_own_results()

    def finish_input(self):
        for sensor in (self.thermometer, self.gate):
            sensor.popen.stdin.close()
        for sensor in (self.thermometer, self.gate, *self.scanners):
            expect_equal(sensor.wait(SECONDS), 0, f"the exit status of {sensor.arguments}")

    def is_worker_done(self):
        words = ("subscriptions", "show", f"alarms-{self.name}", "--output", "json")
        shown = self.node.weir(*words, env=self.env, status=None)
        return shown.status == 0 and json.loads(shown.stdout)["lag_events"] == 0


def make_tokens(cluster):
    """Runs the page's commands for each store. Returns the tokens, also an administrator's."""
    (add, _), (turn_on, shown) = examples("sites.md")
    lines = [add.replace("north", name) for name in PORTS]
    lines += ["weir access add admin --admin > admin.token", turn_on]
    env = cluster[1].client_env({"PATH": PATH, "WEIR_SOCKET": f"{cluster[1].folder}/socket"})
    del env["WEIR_HOST"], env["WEIR_PORT"]
    shell = Process(["bash", "-e", "-c", "\n".join(lines)], env, cwd=cluster.folder)
    expect_equal(shell.wait(SECONDS), 0, "the exit status of the page's commands")
    expect_printed(turn_on, shell.stdout.text().rstrip("\n"), shown)
    tokens = {path.stem: path.read_text().strip() for path in Path(cluster.folder).glob("*.token")}
    for node in cluster.running():
        admin = {**node.client_env(), "WEIR_TOKEN": tokens["admin"]}
        node.client_env = lambda env=None, admin=admin: {**admin, **(env or {})}
    cluster.wait_equal(SECONDS)
    return tokens


@contextlib.contextmanager
def three_stores(folder, members=3, numbers=(1, 2, 3), has_tokens=False):
    """Yields the cluster, and the stores at the nodes `numbers`. Then checks the results."""
    with Cluster(folder, members, start=False, env=secret_env(folder)) as cluster:
        cluster[1].options += ["--socket", f"{cluster[1].folder}/socket"]
        cluster.start()
        tokens = make_tokens(cluster) if has_tokens else collections.defaultdict(str)
        stores = [Store(folder, name, cluster[n], tokens[name]) for name, n in zip(PORTS, numbers)]
        try:
            for store in stores:
                store.measure(-30)
                store.count(1)
                store.wait(lambda s=store: s.read("temperature") and s.read("pallets"), "sensors")
            yield cluster, stores
            cluster.proxy.heal()
            expect_right_results(cluster, stores)
        finally:
            for store in stores:
                store.line.close()


def expect_right_results(cluster, stores):
    stock = {store.name: store.pallets for store in stores}
    for store in stores:
        store.finish_input()
    for store in stores:
        store.wait(store.is_worker_done, "the worker is done")
        store.wait(lambda s=store: s.stock() == stock, f"the projection has {stock}")
        for name, service in store.services.items():
            expect(service.is_running(), f"the {name} of {store.name} has ended")
            service.kill()
        later = [line for line in store.read("temperature") if line != store.first_line.strip()]
        expect(len(later) > len(set(later)), "no lost answer has doubled a reading")
    cluster.wait_equal(SECONDS)
    expected = [f"{s.name} has {s.pallets} pallets at {s.celsius} degrees" for s in stores]
    expected += [alarm for store in stores for alarm in store.alarms]
    for store in stores:
        report = store.start("./report")
        expect_equal(report.wait(SECONDS), 0, "the exit status of the report")
        expect_equal(report.stdout.lines(), expected, f"the report of {store.name}")


def start_services(stores):
    for store in stores:
        for service in ("worker", "projection"):
            store.start_service(service)


def lose_answers(stores, chance):
    """Returns when each store has lost an answer of each kind, and is about to repeat the last."""
    for store in stores:
        store.line.due.update(LOSSES)
        store.work(chance)
    for store in stores:
        store.wait(lambda s=store: not s.line.due, "an answer of each kind is lost")


def have_a_bad_day(cluster, stores, chance, sides, crashes):
    """`crashes` has the parts that crash at each store. The sides stay apart afterwards."""
    cluster.proxy.heal()
    cluster.proxy.part(*sides)
    lose_answers(stores, chance)
    for store, parts in zip(stores, crashes):
        store.work(chance)
        store.crash(parts)
        store.work(chance)
    for store in stores:
        store.settle()


def have_random_days(cluster, stores, cuts, count):
    seed = test_seed(118)
    print(f"# seed {seed}")
    chance = random.Random(seed)
    start_services(stores)
    for _ in range(count):
        crashes = [[part for part in CRASHES if chance.random() < 0.5] for _ in stores]
        have_a_bad_day(cluster, stores, chance, chance.choice(cuts), crashes)


@test
def the_application_has_under_80_lines(_):
    expect(len(FILES) > 5, "the files of the application", list(FILES))
    expect(APPLICATION.count("\n") < 80, "too many lines", APPLICATION.count("\n"))


@test
def the_page_can_be_pasted_as_a_whole(folder):
    blocks = SH_BLOCK.findall(PAGE)
    expect(sum("#>" in block for block in blocks) >= 3, "the page shows no output")
    for block, output in zip(blocks, paste(folder, blocks)):
        expect_shown(block, output)


@test
def a_store_with_a_token_starts_during_a_cut_and_survives_crashes(folder):
    chance = random.Random(1)
    with three_stores(folder, has_tokens=True) as (cluster, stores):
        cluster.proxy.part([1], [2, 3])
        stores[0].crash(["node"])
        start_services(stores)
        have_a_bad_day(cluster, stores, chance, ([1], [2, 3]), [CRASHES, ["worker"], []])


@test
def malformed_lines_stop_neither_the_worker_nor_the_report(folder):
    with Cluster(folder, 1) as cluster:
        store = Store(folder, "north", cluster[1], None)
        with contextlib.closing(store.line):
            store.start_service("worker")
            store.thermometer.popen.stdin.write(b'ERR\n7\n{"celsius":-20}\n')
            store.gate.popen.stdin.write(b"ERR\n\n")
            store.measure(-9)
            store.count(2)
            store.finish_input()
            store.wait(lambda: store.read("alarms") and store.is_worker_done(), "the worker")
            report = store.start("./report")
            expect_equal(report.wait(SECONDS), 0, "the exit status of the report")
        expected = ["north has 2 pallets at -9 degrees", *store.alarms]
        expect_equal(report.stdout.lines(), expected, "the report")
        expect("/stores/north/pallets" in report.stderr.text(), "no skipped event is named")


@slow_test
def the_results_are_right_after_random_cuts_and_crashes(folder):
    cuts = [([1], [2, 3]), ([2], [1, 3]), ([3], [1, 2]), ([1], [2], [3]), ([1, 2, 3],)]
    with three_stores(folder) as (cluster, stores):
        have_random_days(cluster, stores, cuts, 8)


@slow_test
def the_results_are_right_with_five_members_in_two_sites(folder):
    with three_stores(folder, 5, (1, 2, 4)) as (cluster, stores):
        have_random_days(cluster, stores, [([1, 2, 3], [4, 5])], 3)


if __name__ == "__main__":
    main()
