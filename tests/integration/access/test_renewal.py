#!/usr/bin/env python3
"""Commands and nodes that run for months survive the renewal of tokens, certificates, authorities
and the cluster's secret."""

import http.client
import os
import pathlib
import re
import shutil
import signal
import ssl
import subprocess
import sys
import threading

from harness.certificates import Authority
from harness.cluster import Cluster, secret_env
from harness.weir_test import CLI, ENVIRONMENT, ROOT, SLOWNESS, Process, Server
from harness.weir_test import expect, expect_equal, main, test, wait_until

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))

import weir

ORDERS = ("--produce", "/orders/**", "--consume", "/orders/**")
NAMES = ("DNS:localhost", "IP:127.0.0.1")


def recipes(page, title):
    """The sh blocks of a section of the manual."""
    text = pathlib.Path(ROOT, "docs", page).read_text(encoding="utf-8")
    section = text.split(f"\n## {title}\n")[1].split("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def shell(script, folder, env=None):
    programs = os.path.dirname(CLI) + ":" + os.environ["PATH"]
    ended = subprocess.run(
        ["bash", "-ec", script], cwd=folder, env={**ENVIRONMENT, **(env or {}), "PATH": programs},
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60 * SLOWNESS,
        check=False,
    )  # fmt: skip
    expect_equal(ended.returncode, 0, f"exit of {script!r}: {ended.stderr}")
    return ended.stdout


class Clients:
    """One of each command that runs for long."""

    def __init__(self, server, *options):
        where = ("-n", "/orders/7", *options)
        self.producer = server.weir_start("produce", "--lines", "-", *where, stdin=subprocess.PIPE)
        self.tail = server.weir_start("consume", "--tail", "--output", "raw", *where)
        self.workers = [
            server.weir_start("consume", "--subscription", "a", "-t", "--output", "raw", *where),
            server.weir_start("exec", "--subscription", "b", *where, "--", "sh", "-c", "cat; echo"),
        ]
        self.sent = []
        self.expect_working()

    def expect_working(self):
        """An event goes from the producer to all the others."""
        self.sent.append(f"order {len(self.sent)}")
        self.producer.popen.stdin.write(self.sent[-1].encode() + b"\n")
        self.producer.stdout.wait_count(len(self.sent), 30)
        expect_equal(self.tail.stdout.wait_lines(len(self.sent), 30), self.sent, "the tail")
        for worker in self.workers:
            worker.stdout.wait_line(f"^{self.sent[-1]}$", 30)


# --- Tokens ----------------------------------------------------------------------------------


def add_token(server, path, name, *options):
    token = server.weir("access", "add", name, *ORDERS, *options).stdout
    pathlib.Path(path + ".new").write_text(token, encoding="ascii")
    os.rename(path + ".new", path)
    return token.strip()


def closed_server(folder):
    """A node with access on, and the file with the token "shop"."""
    server = Server(folder)
    path = os.path.join(folder, "shop.token")
    add_token(server, path, "shop")
    server.weir("access", "on")
    return server, path


@test
def commands_survive_the_rotation_of_the_manual_and_an_expiry(folder):
    server, path = closed_server(folder)
    clients = Clients(server, "--token-file", path)
    shell(recipes("access.md", "Rotating a token")[0], folder, server.client_env())
    clients.expect_working()
    add_token(server, path, "shop-3")
    server.weir("access", "change", "shop-2", "--expires", "1s")
    wait_until(lambda: "expired" in server.weir("access", "list", "--all").stdout, "the expiry")
    clients.expect_working()
    server.weir("access", "remove", "shop-3")
    for process in (clients.tail, *clients.workers):
        expect_equal(process.wait(20), 1, "exit without a new token")
        process.stderr.wait_line("not valid here")


@test
def a_tail_leaves_a_node_that_lacks_its_new_token(folder):
    path = os.path.join(folder, "shop.token")
    with Cluster(folder, 2, env=secret_env(folder)) as cluster:
        add_token(cluster[1], path, "old")
        cluster[1].produce("/orders/7", "first")
        cluster.wait_equal()
        nodes = ",".join(f"127.0.0.1:{node.port}" for node in cluster.running())
        options = ("-H", nodes, "--token-file", path, "-n", "/orders/7", "--output", "raw")
        tail = Process([CLI, "consume", "--tail", *options])
        tail.stdout.wait_line("^first$")
        cluster.proxy.part([1], [2])
        add_token(cluster[2], path, "new")
        cluster[1].weir("access", "remove", "old", status=None)
        cluster[2].produce("/orders/7", "second")
        tail.stdout.wait_line("^second$", 30)


@test
def a_busy_producer_stores_each_line_once_and_in_order(folder):
    server, path = closed_server(folder)
    options = ("-n", "/orders/7", "--token-file", path)
    tail = server.weir_start("consume", "--tail", "--output", "raw", *options)
    producer = server.weir_start("produce", "--lines", "-", *options, stdin=subprocess.PIPE)
    sent, is_rotated = [], threading.Event()

    def feed():
        with producer.popen.stdin as lines:
            while not is_rotated.is_set() and len(sent) < 2_000_000:
                sent.append(str(len(sent)))
                lines.write(sent[-1].encode() + b"\n")

    feeder = threading.Thread(target=feed, daemon=True)
    feeder.start()
    for old, new in (("shop", "b"), ("b", "c"), ("c", "d")):
        tail.stdout.wait_count(len(sent) + 1, 30)
        add_token(server, path, new)
        server.weir("access", "remove", old)
    is_rotated.set()
    expect_equal(producer.wait(30), 0, f"exit: {producer.stderr.text()}")
    feeder.join()
    expect(tail.stdout.wait_lines(len(sent), 30) == sent, "other events than produced")
    expect("twice" not in producer.stderr.text(), "doubts", producer.stderr.text())


@test
def a_pipe_is_not_read_again(folder):
    server, path = closed_server(folder)
    os.mkfifo(path + ".pipe")
    with open(path + ".pipe", "r+b", buffering=0) as pipe:
        pipe.write(pathlib.Path(path).read_bytes())
        tail = server.weir_start("consume", "--tail", "-v", "--token-file", path + ".pipe")
        tail.stderr.wait_line("subscribed")
        server.weir("access", "remove", "shop")
        expect_equal(tail.wait(20), 1, "exit")


def get_events(server, token):
    connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=10 * SLOWNESS)
    connection.request("GET", "/events", headers={"Authorization": "Bearer " + token})
    status = connection.getresponse().status
    connection.close()
    return status


@test
def refused_tokens_are_logged_with_a_limit_and_without_the_token(folder):
    server, _ = closed_server(folder)
    wrong = "weir_" + "Q" * 43
    log = server.process.stderr
    server.weir("last", env={"WEIR_TOKEN": wrong}, status=1)
    log.wait_line(r": 127\.0\.0\.1:\d+: token refused: it was removed")
    expect_equal(get_events(server, "hunter2"), 401, "status")
    log.wait_line(r"127\.0\.0\.1\S*: token refused: it does not have the form")
    for _ in range(30):
        expect_equal(get_events(server, wrong), 401, "status")
    server.stop()
    expect_equal(log.text().count("token refused"), 10, "lines")
    expect("only counted" in log.text(), "no word of the limit", log.text())
    expect("QQQQ" not in log.text() and "hunter2" not in log.text(), "a token", log.text())


# --- Certificates ----------------------------------------------------------------------------


def served(server):
    return ssl.get_server_certificate(("127.0.0.1", server.port), timeout=10 * SLOWNESS)


def wait_served(server, path):
    text = pathlib.Path(path).read_text(encoding="ascii")
    wait_until(lambda: text.startswith(served(server)), f"the certificate in {path}", 20)


def secure_server(folder, files, **options):
    return Server(folder, "--tls-certificate", files[0], "--tls-key", files[1], **options)


@test
def commands_and_applications_survive_the_renewal_of_the_manual(folder):
    os.mkdir(f"{folder}/etc")
    authority, sign, start, _, replace = (
        text.replace("/etc/weir", f"{folder}/etc").replace("10.0.0.1", "127.0.0.1")
        for text in recipes("access.md", "Encryption")
    )
    certificate = f"{folder}/etc/certificate.pem"
    shell(authority + sign + start.split("weir-server")[0], folder)
    constraints = shell(f"openssl x509 -in {certificate} -noout -ext basicConstraints", folder)
    expect("CA:FALSE" in constraints and "CA:TRUE" not in constraints, "a CA", constraints)
    server = secure_server(folder, (certificate, f"{folder}/etc/key.pem"))
    clients = Clients(server, "--ca", f"{folder}/ca.pem")
    context = ssl.create_default_context(cafile=f"{folder}/ca.pem")
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
    with weir.Weir(f"https://127.0.0.1:{server.port}", tls=context) as application:
        application.produce("/application", "before")
        old = served(server)
        shell(sign + replace, folder)
        wait_served(server, certificate)
        expect(served(server) != old, "the same certificate")
        clients.expect_working()
        server.restart()  # only a new connection sees the new certificate
        application.produce("/application", "after")
    clients.expect_working()
    expect_equal(len(server.events("-n", "/application")), 2, "events")


@test
def commands_survive_a_new_authority_if_their_file_has_both(folder):
    old, new = Authority(f"{folder}/old"), Authority(f"{folder}/new")
    shutil.copy(old.file, f"{folder}/ca.pem")
    server = secure_server(folder, files := old.sign("node", *NAMES))
    clients = Clients(server, "--ca", f"{folder}/ca.pem")
    shell(f"cat {old.file} {new.file} > ca.pem", folder)
    for source, target in zip(new.sign("node", *NAMES), files):
        shutil.copy(source, target)
    server.restart()
    clients.expect_working()


def swap_secret(mount, version, files):
    """Updates a mounted secret in the way of Kubernetes: only the link ..data changes."""
    os.makedirs(f"{mount}/{version}")
    for source, name in zip(files, ("tls.crt", "tls.key")):
        shutil.copy(source, f"{mount}/{version}/{name}")
        if not os.path.islink(f"{mount}/{name}"):
            os.symlink(f"..data/{name}", f"{mount}/{name}")
    os.symlink(version, f"{mount}/..data_tmp")
    os.rename(f"{mount}/..data_tmp", f"{mount}/..data")


@test
def a_swapped_secret_is_noticed_and_only_a_matching_pair_is_used(folder):
    authority = Authority(f"{folder}/authority")
    first, second = authority.sign("first", *NAMES), authority.sign("second", *NAMES)
    mount = f"{folder}/mount"
    swap_secret(mount, "..1", first)
    server = secure_server(folder, (f"{mount}/tls.crt", f"{mount}/tls.key"))
    swap_secret(mount, "..2", (second[0], first[1]))
    server.process.stderr.wait_line("the old certificate is still used: .*does not belong")
    expect("does not belong" in server.status()["alarms"][0], "no alarm")
    wait_served(server, first[0])
    swap_secret(mount, "..3", second)
    wait_served(server, second[0])
    wait_until(lambda: server.status()["alarms"] == [], "the alarm to end")


@test
def the_alarm_covers_an_intermediate_certificate(folder):
    root = Authority(f"{folder}/root")
    files = (f"{folder}/chain.pem", f"{folder}/key.pem")

    def install(end):
        middle = root.intermediate(f"{folder}/{end}", end)
        certificate, key = middle.sign("node", *NAMES)
        shell(f"cat {certificate} {middle.file} > chain.pem; cp {key} key.pem", folder)

    install("20210101000000Z")
    server = secure_server(folder, files)
    alarms = server.status()["alarms"]
    expect(len(alarms) == 1 and re.search("intermediate.*has expired", alarms[0]), "alarm", alarms)
    install("20991231000000Z")
    server.process.signal(signal.SIGHUP)
    wait_until(lambda: server.status()["alarms"] == [], "the alarm to end")
    server.weir("--ca", root.file, "ping")


# --- The secret, keys and the system's rules -------------------------------------------------


@test
def commands_survive_a_new_cluster_secret(folder):
    env = secret_env(folder)
    with Cluster(folder, 2, env=env) as cluster:
        clients = Clients(cluster[1])
        for node in cluster.running():
            node.stop()
        pathlib.Path(env["WEIR_CLUSTER_SECRET_FILE"]).write_text("another secret, as long\n")
        cluster.start()
        clients.expect_working()


def system_rules(folder, rules):
    path = pathlib.Path(folder, "openssl.cnf")
    head = "openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = rules\n[rules]\n"
    path.write_text(head + rules, encoding="ascii")
    return {"OPENSSL_CONF": str(path)}


def cipher_with(server, authority, version):
    """None: the handshake fails."""
    context = ssl.create_default_context(cafile=authority.file)
    context.maximum_version = version
    try:
        with context.wrap_socket(server.connect(), server_hostname="localhost") as connection:
            return connection.cipher()[0]
    except ssl.SSLError:
        return None


@test
def the_rules_of_the_system_are_never_weakened(folder):
    authority = Authority(f"{folder}/authority")
    rules = "MinProtocol = TLSv1.3\nCiphersuites = TLS_AES_256_GCM_SHA384\n"
    server = secure_server(folder, authority.sign("node", *NAMES), env=system_rules(folder, rules))
    expect_equal(cipher_with(server, authority, ssl.TLSVersion.TLSv1_2), None)
    expect_equal(cipher_with(server, authority, ssl.TLSVersion.TLSv1_3), "TLS_AES_256_GCM_SHA384")
    server.env = system_rules(folder, "MaxProtocol = TLSv1.2\nCipherString = AES256\n")
    server.restart()
    expect("AES256-GCM" in cipher_with(server, authority, ssl.TLSVersion.TLSv1_3), "the cipher")
    server.weir("--ca", authority.file, "ping")
    server.weir("--ca", authority.file, "ping", env=system_rules(folder, rules), status=3)


if __name__ == "__main__":
    main()
