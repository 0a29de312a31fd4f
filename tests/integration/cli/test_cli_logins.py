#!/usr/bin/env python3
"""The command manages logins, and logs in with JWTs and certificates."""

import json
import os
import pathlib
import subprocess
import tempfile
import threading

from harness import logins
from harness.cluster import Cluster
from harness.logins import Authority, Provider, SigningKey, serialization, write_key_set
from harness.released import Programs
from harness.weir_test import (
    CLI,
    Server,
    expect,
    expect_equal,
    main,
    run_weir,
    slow_test,
    test,
    wait_until,
)

USAGE = 2
ISSUER = "https://login.invalid"
ORDERS = ("--produce", "/orders/**", "--consume", "/orders/**")
LEEWAY = 60  # seconds for which a node accepts a JWT after its expiry


def replace(path, data):
    pathlib.Path(path + ".new").write_bytes(data if isinstance(data, bytes) else data.encode())
    os.rename(path + ".new", path)
    return path


def expect_said(result, *words):
    for word in words:
        expect(word in result.stderr, f"no word of {word!r}", result)


class Node(Server):
    """It trusts the source "company" with fixed keys, and "fleet". Access is on."""

    def __init__(self, folder):
        self.key = SigningKey(kid="first")
        self.fleet = Authority(folder, "fleet")
        self.authority = Authority(folder, "nodes")
        own = self.authority.issue("node", "server")
        super().__init__(folder, "--tls-certificate", own.file, "--tls-key", own.key_file)
        keys = write_key_set(f"{folder}/keys.json", self.key)
        self.access("trust", "company", "--issuer", ISSUER, "--audience", "weir", "--keys", keys)
        self.access("trust", "fleet", "--authority", self.fleet.file)
        self.access("on")

    def access(self, *words, **options):
        return self.weir("access", *words, **options)

    def rows(self):
        return self.access("list", "--output", "json").json_lines()

    def jwt(self, subject="alice", **claims):
        return self.key.sign(logins.claims_of(ISSUER, subject, **claims))

    def options_of(self, certificate):
        files = ("--cert", certificate.file, "--cert-key", certificate.key_file)
        return ("--ca", self.authority.file, *files)


class Clients:
    """A steady producer, a tail and a worker."""

    def __init__(self, node, *options):
        where = ("-n", "/orders/7", *options)
        self.tail = node.weir_start("consume", "--tail", "--output", "raw", *where)
        self.worker = node.weir_start("consume", "--subscription", "a", "-t", "-o", "raw", *where)
        self.producer = node.weir_start("produce", "--lines", "-", *where, stdin=subprocess.PIPE)
        self.sent = []
        self.must_stop = threading.Event()
        self.feeder = threading.Thread(target=self.feed, daemon=True)
        self.feeder.start()
        self.expect_working()

    def feed(self):
        with self.producer.popen.stdin as lines:
            while not self.must_stop.wait(0.001) and len(self.sent) < 100_000:
                self.sent.append(str(len(self.sent)))
                lines.write(self.sent[-1].encode() + b"\n")

    def expect_working(self):
        count = len(self.sent) + 1
        for reader in self.tail, self.worker:
            reader.stdout.wait_count(count, 30)

    def expect_each_line_once(self):
        self.must_stop.set()
        expect_equal(self.producer.wait(30), 0, f"exit: {self.producer.stderr.text()}")
        self.feeder.join()
        expect(self.tail.stdout.wait_lines(len(self.sent), 30) == self.sent, "the tail's lines")
        sent = set(self.sent)
        wait_until(lambda: set(self.worker.stdout.lines()) == sent, "the worker's lines", 30)


# --- Administration --------------------------------------------------------------------------


@test
def sources_rules_and_blocks_are_listed_changed_and_removed(folder):
    node = Node(folder)
    token = node.access("add", "shop", "--monitor").stdout
    rule = ("--from", "company", "--claim", "groups=a b", "--claim", "x=y", "--read", "/a")
    expect("weir_" not in node.access("add", "staff", *rule).stdout, "a rule has a token")
    devices = ("--produce", "/r/{name}/**", "--connections", "3", "--expires", "2099-01-01")
    said = node.access("add", "sensors", *devices, status=2).stderr
    expect("--from" in said, "a token gets the placeholder of a rule", said)
    done = node.access("add", "sensors", "--from", "fleet", *devices, "--output", "json")
    expect_equal(list(json.loads(done.stdout)), ["text"])
    node.access("block", "fleet", "s7")
    node.access("block", "fleet", "")
    text = node.access("list").stdout
    lines = {" ".join(line.split()) for line in text.splitlines()}
    for line in (
        "shop never monitor",
        f"company issuer {ISSUER} audience weir 1 fixed key",
        "fleet authority 1 certificate",
        "staff never from company with groups=a b x=y read /a",
        "fleet never s7",
        "fleet never (without a name)",
    ):
        expect(line in lines, f"no line {line!r}", text)
    expect(token.strip() not in text and "produce /r/{name}/**  connections 3" in text, text)

    keys = write_key_set(f"{folder}/more.json", node.key, SigningKey(kid="second"))
    node.access("change", "company", "--keys", keys, "--audience", "other")
    node.access("change", "staff", "--anyone")
    node.access("unblock", "fleet", "")
    rows = {(row.get("kind"), row.get("name")): row for row in node.rows()}
    company, staff = rows["source", "company"], rows["rule", "staff"]
    expect_equal((company["issuer"], company["audience"]), (ISSUER, "other"))
    expect_equal(sorted(company["key_ids"]), ["first", "second"])
    expect_equal((staff["claims"], staff["anyone"], staff["read"]), ([], True, ["/a"]))
    expect_equal(rows["source", "fleet"]["authority"], node.fleet.pem.decode())
    block = {"kind": "block", "source": "fleet", "login": "s7", "expires": None}
    expect_equal([row for row in node.rows() if row.get("kind") == "block"], [block])

    expect_said(node.access("remove", "fleet", "s7", status=USAGE), "access unblock")
    expect_equal(len(node.rows()), len(rows))
    node.access("remove", "fleet")
    expect_equal({row.get("name") for row in node.rows()}, {"shop", "company", "staff", None})


@test
def incomplete_forms_name_the_missing_part(_):
    for line, words in (
        ("trust", "missing --issuer"),
        ("trust --authority ca.pem", "name of the source"),
        ("trust fleet --authority a --authority b", "only once"),
        ("trust fleet --authority a --expires 1d", "cannot be used with trust"),
        ("add staff --claim a=b --read /a", "--from"),
        ("add staff --anyone --read /a", "--from"),
        ("add staff --from company", "missing rights"),
        ("change staff --from company", "cannot be used with change"),
        ("change staff" + " --claim a=b" * 9, "at most 8"),
        ("block", "source and login"),
        ("unblock fleet", "missing login"),
        ("block fleet s7 s8", "unexpected argument 's8'"),
    ):
        expect_said(run_weir("--token-file", "none", "access", *line.split(), status=USAGE), words)


@test
def a_secret_or_unreadable_file_is_refused_before_connecting(folder):
    """The missing token file would stop the command next."""
    authority, key = Authority(folder), SigningKey()
    der = authority.key.private_bytes(
        serialization.Encoding.DER, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    trust = ("--token-file", "none", "access", "trust", "a")
    for content, words in (
        (authority.pem + logins.private_pem(authority.key), "has a private key"),
        (json.dumps({"keys": [key.jwk | {"d": "c2VjcmV0"}]}), "has a private key"),
        ('{"keys": [{"kty": "oct", "k"\n : "c2VjcmV0"', "has a private key"),
        (der, "must be PEM"),
        (authority.pem.decode().encode("utf-16"), "not UTF-8"),
        ("\n", "is empty"),
        (authority.pem * 1000, "larger than 256 KiB"),
        (None, "No such file"),
    ):
        path = replace(f"{folder}/given", content) if content else f"{folder}/missing"
        for option in "--authority", "--keys", "--issuer-ca":
            expect_said(run_weir(*trust, option, path, status=1), option, path, words)


@slow_test
def a_node_of_the_last_release_lists_its_tokens_and_needs_an_upgrade_for_logins(folder):
    released = Programs()
    node = Server(folder, start=False)
    node.program = released.server
    node.start().weir("access", "add", "shop", "--monitor")
    for form in "human", "json":
        words = ("access", "list", "--output", form)
        expect_equal(node.weir(*words).stdout, node.weir(*words, program=released.weir).stdout)
    node.weir("access", "add", "staff", "--from", "company", "--anyone", "--monitor", status=1)
    expect("staff" not in node.weir("access", "list").stdout, "the rule became a token")
    env = {"WEIR_TOKEN": SigningKey().sign(logins.claims_of(ISSUER))}
    expect_said(node.weir("status", env=env, status=1), "too old for JWTs")


# --- JWTs ------------------------------------------------------------------------------------


@test
def a_jwt_works_wherever_a_token_does(folder):
    node = Node(folder)
    node.access("add", "root", "--from", "company", "--claim", "role=root", "--admin")
    jwt = node.jwt(role="root", padding="x" * 10_000)
    path = replace(f"{folder}/jwt", f"\ufeff{jwt}\r\n")
    node.weir("produce", "-n", "/a", "-d", "x", env={"WEIR_TOKEN": jwt})
    child = ("--", CLI, "--token-file", path, "last", "-n", "/a", "--output", "raw")
    worker = ("exec", "--subscription", "s", "-n", "/a", "--stop-when-empty", *child)
    expect_equal(node.weir("--token-file", path, *worker).stdout, "x\n")
    for words in ("access", "list"), ("backup", f"{folder}/backup"), ("export", f"{folder}/all"):
        node.weir("--token-file", path, *words)

    shop = Server(tempfile.mkdtemp(dir=folder))
    remote = ("--remote", f"127.0.0.1:{node.port}", "--remote-token-file", path)
    shop.weir_start("link", "run", "hub", *remote, "--receive", "/a")
    wait_until(lambda: shop.events("-n", "/a"), "the link's copy", 30)

    result = node.access("derive", "--read", "/a", "--token-file", path, status=1)
    expect_said(result, "a JWT cannot derive", "--delegate")
    for given in jwt, node.jwt():
        result = node.weir("status", "--token-file", given, status=1)
        expect("eyJ" not in result.stderr and "WEIR_TOKEN" in result.stderr, "the text", result)
    huge = {"WEIR_TOKEN": node.jwt(padding="x" * 20_000)}
    expect_said(node.weir("status", env=huge, status=1), "at most 15000")
    stale = {"WEIR_TOKEN": node.jwt(role="root", lifetime=-3600)}
    expect_said(node.access("list", env=stale, status=1), "expired")


@test
def clients_outlive_their_jwts(folder):
    node = Node(folder)
    node.access("add", "staff", "--from", "company", "--anyone", *ORDERS)
    path = replace(f"{folder}/jwt", node.jwt("first"))
    clients = Clients(node, "--token-file", path)
    brief = node.jwt(lifetime=8 - LEEWAY)
    replace(path, brief)
    node.access("block", "company", "first")
    clients.expect_working()
    replace(path, node.jwt("last"))
    words = ("last", "-n", "/orders/7")
    env = {"WEIR_TOKEN": brief}
    wait_until(lambda: node.weir(*words, env=env, status=None).status == 1, "the expiry", 30)
    clients.expect_working()
    clients.expect_each_line_once()
    node.access("block", "company", "last")
    expect_equal(clients.tail.wait(30), 1, "exit without a new JWT")


@test
def an_administrator_with_a_jwt_passes_over_a_retired_node(folder):
    key, secret = SigningKey(), replace(f"{folder}/secret", "a secret that all members know")
    os.chmod(secret, 0o600)
    keys = write_key_set(f"{folder}/keys.json", key)
    env = {"WEIR_TOKEN": key.sign(logins.claims_of(ISSUER, role="root"))}
    with Cluster(folder, 2, env={"WEIR_CLUSTER_SECRET_FILE": secret}) as cluster:
        good, retired = cluster[1], cluster[2]
        good.weir("access", "trust", "a", "--issuer", ISSUER, "--audience", "weir", "--keys", keys)
        good.weir("access", "add", "root", "--from", "a", "--claim", "role=root", "--admin")
        good.weir("access", "on")
        retired.weir("cluster", "leave", "--yes", env=env)
        if not retired.process.is_running():
            retired.start()
        wait_until(lambda: retired.weir("status", env=env, status=None).status == 1, "the refusal")
        hosts = f"127.0.0.1:{retired.port},127.0.0.1:{good.port}"
        run_weir("-H", hosts, "access", "block", "a", "eve", env=env)


@test
def commands_wait_while_the_node_fetches_a_new_key(folder):
    node = Node(folder)
    with Provider(folder) as provider:
        node.access("trust", "provider", *provider.trust_options)
        node.access("add", "root", "--from", "provider", "--claim", "role=root", "--admin")
        node.weir("produce", "-n", "/a", "-d", "x", env={"WEIR_TOKEN": provider.token(role="root")})
        fetches = provider.fetches
        provider.hang()
        provider.rotate()
        env = {"WEIR_TOKEN": provider.token(role="root")}
        commands = {
            line: node.weir_start("-v", *line.split(), env=env)
            for line in (
                "produce -n /b -d x",
                "produce -n /c -d x --key k",
                "produce -n /d -d x --expect none",
                "produce -n /e -d x --delay 1d",
                "consume -n /a",
                "last -n /a",
                "namespaces",
                "exec --subscription s -n /a --stop-when-empty -- true",
                "subscriptions list",
                "status",
                "cluster status",
                "retention list",
                "access add shop --monitor",
                f"backup {folder}/backup",
                f"export {folder}/all",
            )
        }
        for command in commands.values():
            command.stderr.wait_line("connected to")
        wait_until(lambda: provider.fetches > fetches, "the fetch")
        provider.resume()
        failed = {line: c.stderr.text() for line, c in commands.items() if c.wait(30) != 0}
        expect_equal(failed, {}, "failed commands")


# --- Certificates ----------------------------------------------------------------------------


@test
def every_way_to_give_a_certificate(folder):
    node = Node(folder)
    node.access("add", "sensors", "--from", "fleet", "--produce", "/{name}", "--consume", "/{name}")
    s7 = node.fleet.intermediate().issue("s7")
    both = replace(f"{folder}/both.pem", logins.private_pem(s7.key) + s7.chain)
    trusted = {"SSL_CERT_FILE": node.authority.file}
    for words, env in (
        (("--cert", s7.file, "--cert-key", s7.key_file, "--key", "the-event's"), {}),
        (("--cert", both), {"WEIR_TLS": "0", "WEIR_CERT": "none", "WEIR_KEY": "none"}),
        ((), {"WEIR_CERT": s7.file, "WEIR_KEY": s7.key_file}),
        ((), {"WEIR_CERT": both}),
    ):
        node.weir("produce", "-n", "/s7", "-d", "x", *words, env=trusted | env)
    piped = ("--cert", "/dev/stdin", "last", "-n", "/s7")
    node.weir(*piped, env=trusted, stdin=pathlib.Path(both).read_bytes())

    own = node.options_of(s7)
    child = ("--", CLI, "last", "1", "-n", "/s7", "--output", "raw")
    worker = ("exec", "--subscription", "s", "-n", "/s7", "--attempts", "1", "--stop-when-empty")
    expect_equal(node.weir(*own, *worker, *child).stdout, "x\n" * 4, "the child's login")
    expect_said(node.access("list", *own, status=1), "admin")  # it stays off the node's socket

    shop = Server(tempfile.mkdtemp(dir=folder))
    remote = [word.replace("--", "--remote-", 1) if word[0] == "-" else word for word in own]
    link = ("link", "run", "hub", "--remote", f"127.0.0.1:{node.port}", "--receive", "/s7")
    expect_said(shop.weir(*link, *remote[:-1], "none", status=1), "remote cluster", "key in none")
    shop.weir_start(*link, *remote)
    wait_until(lambda: len(shop.events("-n", "/s7")) == 4, "the link's copies", 30)


@test
def a_bad_certificate_file_is_named_with_the_remedy(folder):
    node = Node(folder)
    s7, s8 = node.fleet.issue("s7"), node.fleet.issue("s8")
    locked = s7.key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"password"),
    )
    locked, cut = replace(f"{folder}/locked", locked), replace(f"{folder}/cut", s7.pem[:200])
    for file, key_file, *words in (
        (s7.file, None, s7.file, "no private key", "--cert-key"),
        (s7.key_file, s7.file, s7.key_file, "no certificate"),
        (s7.file, s8.key_file, s8.key_file, "does not belong"),
        (s7.file, locked, locked, "password", "openssl pkey"),
        (cut, s7.key_file, cut, "cut or damaged"),
        (folder, None, folder, "Is a directory"),
        ("/dev/zero", None, "/dev/zero", "too large"),
        (s7.file, "none", "key in none", "No such file"),
        (s7.file, logins.private_pem(s7.key).decode(), "name of a file"),
        (None, s7.key_file, "--cert"),
    ):
        given = {"--cert": file, "--cert-key": key_file, "--ca": node.authority.file}
        options = [f"{option}={path}" for option, path in given.items() if path]
        result = node.weir("ping", *options, status=1)
        expect_said(result, *words)
        expect("PRIVATE KEY" not in result.stderr, "the key is shown", result)


@test
def the_option_key_is_never_taken_for_the_private_key(folder):
    node = Node(folder)
    node.access("add", "sensors", "--from", "fleet", *ORDERS)
    s7 = node.fleet.issue("s7")
    both = replace(f"{folder}/both.pem", logins.private_pem(s7.key) + s7.chain)
    produce = ("produce", "-n", "/orders/7", "-d", "x")
    for file in s7.file, both:
        given = ("--ca", node.authority.file, "--cert", file, "--key", s7.key_file)
        for words in (
            (*given, "ping"),
            ("ping", *given),
            (*given, *produce),
            (*produce, *given),
            (*given[:4], *produce, *given[4:]),
            ("transact", "/dev/null", *given),
            ("access", "list", *given),
        ):
            expect_said(node.weir(*words, status=USAGE), "--cert-key")
    expect_equal(node.events("-n", "/orders/7", *node.options_of(s7)), [])
    node.weir(*produce, *given[:4], "--cert-key", both, "--key", "meant")


@test
def a_follower_reads_a_piped_key_only_once(folder):
    """Its last report would wait for ever at the pipe."""
    node = Node(folder)
    node.access("add", "sensors", "--from", "fleet", *ORDERS)
    s7 = node.fleet.issue("s7")
    own = node.options_of(s7)
    os.mkfifo(pipe := f"{folder}/pipe")
    key = logins.private_pem(s7.key)
    threading.Thread(target=pathlib.Path(pipe).write_bytes, args=(key,), daemon=True).start()
    node.weir("produce", "-n", "/orders/7", "-d", "x", *own)
    words = ("project", "-n", "/orders/**", "--to", f"sqlite:{folder}/shop.db", "--once")
    node.weir(*words, *own[:-1], pipe)


@test
def clients_go_on_with_a_renewed_certificate(folder):
    node = Node(folder)
    node.access("add", "sensors", "--from", "fleet", *ORDERS)
    first, second = node.fleet.issue("first"), node.fleet.issue("second")
    clients = Clients(node, *node.options_of(first))
    replace(first.file, second.chain)  # its key is not there yet
    node.restart()
    clients.expect_working()
    replace(first.key_file, logins.private_pem(second.key))
    node.access("block", "fleet", "first")
    clients.expect_working()
    clients.expect_each_line_once()


if __name__ == "__main__":
    main()
