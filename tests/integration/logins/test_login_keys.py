#!/usr/bin/env python3
"""Nodes follow a provider's keys by themselves, and check logins without it and without members."""

import contextlib
import json
import os

from harness.backups import PATH
from harness.cluster import Cluster, secret_env
from harness.logins import (
    AUDIENCE,
    DISCOVERY_PATH,
    KEYS_PATH,
    Authority,
    Provider,
    SigningKey,
    key_set,
)
from harness.metrics import scrape
from harness.read_only import Reader, state_of
from harness.weir_test import (
    Server,
    expect,
    expect_equal,
    free_port,
    main,
    run_weir,
    test,
    wait_until,
)
from login_clients import (
    DIRECT,
    EVERYTHING,
    PROTOCOLS,
    Http,
    Native,
    TlsNode,
    access,
    admin,
    attempt,
    expect_accepted,
    expect_delivery,
    expect_refusal,
    expect_refused,
    open_tails,
    refusal_of,
    stored,
    trust_authority,
    trust_issuer,
    wait_accepted,
    wait_refused,
)


def refused_produces(node, token):
    samples = scrape(node, {"Authorization": f"Bearer {token}"})
    return samples['weir_produces_refused_total{protocol="native",reason="unavailable"}']


def cursor(node):
    return json.loads(admin(node, "status", "--output", "json").stdout)["cursor"]


@test
def a_new_key_is_fetched_while_its_first_clients_are_told_to_retry(folder):
    node = TlsNode(folder)
    with Provider(folder, SigningKey(), SigningKey()) as provider:
        trust_issuer(node, provider, *EVERYTHING, "--monitor")
        kept, withdrawn = (provider.token(key=key) for key in provider.keys)
        staying, ending = open_tails(node, "/kept", kept), open_tails(node, "/gone", withdrawn)
        provider.keys.pop()
        provider.rotate("EdDSA")
        provider.hang()
        expect_refused(node, "key", provider.token(), kind="busy")
        expect_accepted(node, kept, case="a known key during the fetch")
        before, env = refused_produces(node, kept), {"WEIR_TOKEN": provider.token()}
        producer = node.weir_start("produce", "-n", "/b", "-d", "1", "-d", "2", env=env)
        consumer = node.weir_start("-v", "consume", "-n", "/kept", env=env)
        wait_until(lambda: refused_produces(node, kept) > before, "the producer is refused")
        consumer.stderr.wait_line("asking its issuer")
        provider.resume()
        wait_accepted(node, provider.token())
        for command in producer, consumer:
            expect_equal(command.wait(30), 0, f"the exit status of {command.arguments}")
        expect_equal(stored(node, "/b"), ["1", "2"])
        for tail in ending:
            expect(refusal_of(tail.receive), f"a withdrawn key in {type(tail).__name__}")
        expect_refused(node, "key", withdrawn)
        expect_delivery(node, "/kept", staying)


@test
def unknown_keys_cause_one_fetch_a_minute_and_no_event(folder):
    node = TlsNode(folder)
    with Provider(folder) as provider:
        trust_issuer(node, provider)
        expect_accepted(node, provider.token())
        fetches, before = provider.fetches, cursor(node)
        wait_refused(node, "key", provider.token(key=SigningKey()))
        for _ in range(25):
            expect_refused(node, "key", provider.token(key=SigningKey()))
        expect_accepted(node, provider.token(), reads=True)
        expect_equal(provider.fetches - fetches, 1, "the number of fetches")
        expect_equal(cursor(node), before, "the node's cursor")


@test
def a_node_restarts_and_stops_with_its_stored_keys_while_the_provider_fails(folder):
    node = TlsNode(folder)
    with Provider(folder) as provider:
        trust_issuer(node, provider)
        for answer in (500, b"sorry"), (200, b"<html>"), (200, {"keys": []}):
            provider.answers[KEYS_PATH] = answer
            node.restart().process.stderr.wait_line("keys of company stay")
            expect_accepted(node, provider.token(), case=str(answer))
        provider.is_down = True
        node.restart().process.stderr.wait_line("keys of company stay")
        expect_accepted(node, provider.token(), case="the provider is down")

        provider.is_down, provider.answers, fetches = False, {}, provider.fetches
        provider.hang()
        node.restart()
        wait_until(lambda: provider.fetches > fetches, "the fetch at the start")
        expect_accepted(node, provider.token(), case="the provider hangs")
        node.stop()

        provider.resume()
        old = provider.token()
        provider.rotate(keeps_old=False)
        wait_refused(node.start(), "key", old)
        expect_accepted(node, provider.token(), case="a key from the node's downtime")


def bad_answers(provider):
    """For each case: the path, its answer, and words of the refusal."""
    issuer, keys = provider.issuer, provider.issuer + KEYS_PATH
    plain = keys.replace("https:", "http:")
    private = {"keys": [provider.keys[0].jwk | {"d": provider.keys[0].jwk["x"]}]}
    shared = {"keys": [{"kty": "oct", "kid": "shared", "alg": "HS256", "k": "c2VjcmV0"}]}
    for_encryption = {"keys": [provider.keys[0].jwk | {"use": "enc"}]}
    huge = key_set(*provider.keys) | {"padding": "x" * (1 << 20)}
    return [
        (DISCOVERY_PATH, (404, b"not found"), "404"),
        (DISCOVERY_PATH, (200, b"<html>"), "JSON"),
        (DISCOVERY_PATH, (200, {"issuer": issuer + "/", "jwks_uri": keys}), "issuer"),
        (DISCOVERY_PATH, (200, {"issuer": issuer}), "jwks_uri"),
        (DISCOVERY_PATH, (200, {"issuer": issuer, "jwks_uri": plain}), "https"),
        (KEYS_PATH, (302, b"", ("Location", plain)), ""),
        (KEYS_PATH, (302, b"", ("Location", keys)), ""),
        (KEYS_PATH, (500, key_set(*provider.keys)), "500"),
        (KEYS_PATH, (200, b"\xff\0\x1b[2J"), "JSON"),
        (KEYS_PATH, (200, {"keys": []}), "key"),
        (KEYS_PATH, (200, shared), "key"),
        (KEYS_PATH, (200, for_encryption), "key"),
        (KEYS_PATH, (200, private), "private"),
        (KEYS_PATH, (200, huge), "large"),
    ]


@test
def trust_fails_with_the_cause_if_the_first_fetch_does(folder):
    node = TlsNode(folder)

    def expect_failure(words, issuer, *options):
        words_of_trust = ("trust", "company", "--issuer", issuer, "--audience", AUDIENCE)
        said = access(node, *words_of_trust, *options, status=None, seconds=60)
        is_right = said.status != 0 and words in said.stderr and "\x1b" not in said.stderr
        expect(is_right, f"expected a failure with {words!r}", said)

    with Provider(folder) as provider:
        trusted = ("--issuer-ca", provider.authority.file)
        expect_failure("certificate", provider.issuer)
        expect_failure("certificate", provider.issuer, "--issuer-ca", Authority(folder).file)
        expect_failure("https", provider.issuer.replace("https:", "http:"), *trusted)
        expect_failure("connect", f"https://127.0.0.1:{free_port()}", *trusted)
        expect_equal(provider.requests, [], "requests over untrusted connections")
        for path, answer, words in bad_answers(provider):
            provider.answers = {path: answer}
            expect_failure(words, provider.issuer, *trusted)
        expect("company" not in access(node, "list").stdout, "a refused source is listed")

        provider.answers, fetches = {}, provider.fetches
        provider.hang()
        socket = ("--socket", f"{node.data}/socket")
        command = node.weir_start(*socket, "access", "trust", "company", *provider.trust_options)
        wait_until(lambda: provider.fetches > fetches, "the fetch has begun")
        access(node, "add", "shop", "--monitor")
        node.stop()
        expect(command.wait(60) != 0, "trust has succeeded without keys")


@test
def an_issuer_with_a_path_and_a_trailing_slash_is_found(folder):
    node = TlsNode(folder)
    with Provider(folder) as provider:
        keys = provider.issuer + KEYS_PATH
        provider.issuer += "/realms/shop/"
        document = {"issuer": provider.issuer, "jwks_uri": keys}
        provider.answers = {"/realms/shop" + DISCOVERY_PATH: (200, document)}
        trust_issuer(node, provider)
        expect_accepted(node, provider.token())


@test
def a_source_that_moves_to_another_provider_drops_the_old_keys(folder):
    node = TlsNode(folder)
    with Provider(folder) as old, Provider(folder) as new:
        trust_issuer(node, old)
        new.is_down = True
        expect(access(node, "change", "company", *new.trust_options, status=None).status, "no keys")
        expect_accepted(node, old.token())
        new.is_down = False
        access(node, "change", "company", *new.trust_options)
        expect_accepted(node, new.token())
        expect_refused(node, "issuer", old.token())
        wait_refused(node, "key", new.token(key=old.keys[0]))


@contextlib.contextmanager
def three_sites(folder):
    """Node 3 has no internet: its proxy does not exist."""
    with Cluster(folder, 3, start=False, env=secret_env(folder) | DIRECT) as cluster:
        proxy = {"https_proxy": f"http://127.0.0.1:{free_port()}", "no_proxy": "", "NO_PROXY": ""}
        cluster[3].env = cluster[3].env | proxy
        cluster.start()
        yield cluster


@test
def cut_off_nodes_check_logins_alone_and_catch_up_afterwards(folder):
    with Provider(folder) as provider, three_sites(folder) as cluster:
        connected, cut_off, offline = cluster[1], cluster[2], cluster[3]
        trust_issuer(connected, provider)
        access(connected, "on")
        old_key = provider.keys[0]
        for node in cluster.running():
            wait_accepted(node, provider.token())
        blocked = provider.token("mallory")

        cluster.proxy.part([1], [2], [3])
        provider.rotate()
        offline.restart()
        expect_accepted(offline, provider.token("bob", old_key), reads=True)
        expect_refused(offline, "expired", provider.token(key=old_key, lifetime=-61))
        wait_refused(offline, "key", provider.token())
        wait_accepted(cut_off, provider.token())
        tails = [protocol(offline, blocked) for protocol in PROTOCOLS]
        for tail in tails:
            tail.follow("/news")
        access(connected, "block", "company", "mallory", status=None)
        expect_refused(connected, "blocked", blocked)
        expect_accepted(offline, blocked, case="a block that the node cannot know", reads=True)

        provider.is_down = True
        cluster.proxy.rejoin()
        for tail in tails:
            expect(refusal_of(tail.receive), f"the tail in {type(tail).__name__} goes on")
        for node in cluster.running():
            wait_accepted(node, provider.token())
            wait_refused(node, "blocked", blocked)
        expect(not offline.alarms(), "a node without internet has an alarm", offline.alarms())


@test
def each_source_of_one_issuer_fetches_a_new_key(folder):
    node = TlsNode(folder)
    with Provider(folder) as provider:
        for name in "one", "two":
            access(node, "trust", name, *provider.trust_options)
            access(node, "add", f"{name}s", "--from", name, "--claim", f"team={name}", *EVERYTHING)
        provider.rotate()
        for name in "one", "two":
            wait_accepted(node, provider.token(team=name))


@test
def a_restored_and_a_read_only_node_check_logins_without_the_provider(folder):
    node, authority, backup = TlsNode(folder), Authority(folder), f"{folder}/backup"
    with Provider(folder) as provider:
        trust_issuer(node, provider)
        trust_authority(node, authority.file)
        access(node, "block", "company", "mallory")
        admin(node, "produce", "-n", "/kept", "-d", "kept")
        admin(node, "backup", backup)
        node.stop()
        provider.is_down = True

        os.mkdir(f"{folder}/restored")
        restored = Server(f"{folder}/restored", *node.options, env=DIRECT, start=False)
        restored.authority = node.authority
        run_weir("restore", backup, "--data-dir", restored.data, env=PATH, seconds=60)
        expect_accepted(restored.start(), provider.token())
        expect_accepted(restored, certificate=authority.issue("s7"))
        expect_refused(restored, "blocked", provider.token("mallory"))

        before, reader = state_of(node.data), Reader(folder, env=DIRECT)

        def read(token):
            return attempt(Native, reader, token, namespace="/kept", reads=True)

        expect_equal(read(provider.token()), None, "the refusal of a read-only node")
        expect_refusal(read(provider.token("mallory")), "login", "blocked", "read-only")
        expect_refusal(read(None), "login", "token", "read-only")
        provider.is_down = False
        provider.rotate()
        wait_until(lambda: not read(provider.token()), "a read-only node uses fetched keys", 30)
        reader.stop()
        expect_equal(state_of(node.data), before, "the directory of a read-only node")


@test
def a_cluster_with_an_older_format_names_the_remedy(folder):
    node = Server(folder, env=DIRECT)
    node.stop()
    node.set_format(4)
    node.start()
    with Provider(folder) as provider:
        for words in (
            ("trust", "company", *provider.trust_options),
            ("trust", "fleet", "--authority", provider.authority.file),
            ("add", "staff", "--from", "company", "--anyone", *EVERYTHING),
            ("block", "company", "alice"),
        ):
            said = access(node, *words, status=1)
            expect("weir cluster upgrade" in said.stderr, "no remedy", said)
        access(node, "list")
        expect(attempt(Http, node, provider.token()), "a JWT works without a source")
        node.weir("cluster", "upgrade", "--yes")
        trust_issuer(node, provider)
        expect_accepted(node, provider.token())


if __name__ == "__main__":
    main()
