#!/usr/bin/env python3
"""A client's certificate is a login in each protocol, but not for a page from elsewhere."""

import pathlib
import ssl
import subprocess
import types

from harness.logins import Authority, Certificate, bundle
from harness.weir_test import SLOWNESS, expect, expect_equal, main, test, wait_until
from login_clients import (
    PROTOCOLS,
    Http,
    Mqtt,
    Redis,
    TlsNode,
    access,
    admin,
    attempt,
    expect_accepted,
    expect_forbidden,
    expect_refusal,
    expect_refused,
    refusal_of,
    stored,
    tls_context,
    trust_authority,
)

VERSIONS = (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)
SENSORS = ("--produce", "/readings/{name}/**", "--read", "/commands/{name}/**")


def run(*words):
    return subprocess.run(
        words,
        check=False,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=30 * SLOWNESS,
    )


def without_intermediates(certificate):
    pathlib.Path(certificate.file).write_bytes(certificate.pem)
    return certificate


@test
def only_a_valid_chain_to_a_trusted_authority_logs_in(folder):
    node = TlsNode(folder)
    first, second, root = (Authority(folder, name) for name in ("first", "second", "root"))
    branch = root.intermediate("branch")
    trust_authority(node, bundle(f"{folder}/fleet.pem", first, second, branch))
    access(node, "block", "fleet", "stolen")
    accepted = {
        "the first authority": first.issue("s7"),
        "the second authority": second.issue("s7"),
        "no purpose": first.issue("s7", None),
        "no name": first.issue(None),
        "two intermediates": first.intermediate("upper").intermediate("lower").issue("s7"),
        "a trusted intermediate": branch.issue("s7"),
    }
    refused = {
        "expired": (first.issue("s7", end=-1), "expired"),
        "too early": (first.issue("s7", start=3600), "not valid"),
        "an expired intermediate": (first.intermediate(end=-1).issue("s7"), "expired"),
        "for servers": (first.issue("s7", "server"), "client"),
        "blocked": (second.issue("stolen"), "blocked"),
        "foreign": (Authority(folder, "foreign").issue("s7"), "authority"),
        "an authority with the same name": (Authority(folder, "first").issue("s7"), "authority"),
        "signed by itself": (Certificate(folder, "s7", None, (), -60, 3600), "authority"),
        "signed by a device": (Certificate(folder, "s8", first.issue("s7"), (), -60, 3600), ""),
        "the parent of a trusted intermediate": (root.issue("s7"), "authority"),
        "the node's authority": (node.authority.issue("s7"), "authority"),
        "a missing intermediate": (without_intermediates(first.intermediate().issue("s7")), ""),
        "a newline in the name": (first.issue("s7\nx"), "name"),
        "a zero byte in the name": (first.issue("s7\0x"), "name"),
        "no certificate": (None, ""),
    }
    for case, (certificate, words) in refused.items():
        expect_refused(node, words, certificate=certificate, case=case)
    expect_equal(stored(node, "/a"), [], "events")
    for case, certificate in accepted.items():
        expect_accepted(node, certificate=certificate, case=case)


@test
def a_device_reaches_only_the_namespaces_of_its_name(folder):
    node, authority, other = TlsNode(folder), Authority(folder), Authority(folder, "other")
    trust_authority(node, authority.file, *SENSORS)
    access(node, "trust", "lab", "--authority", other.file)
    access(node, "add", "probes", "--from", "lab", "--produce", "/lab")
    s7 = authority.issue("s7")
    expect_accepted(node, None, s7, "/readings/s7/temp")
    for namespace in "/readings/s8/temp", "/readings/s77/temp", "/commands/s7/x", "/lab":
        expect_forbidden(node, namespace, certificate=s7)
    expect_forbidden(node, "/readings/s7/temp", certificate=other.issue("s7"))
    for name in "a/b", "**", "s*", "$weir", ".links", None:
        expect_refused(node, "its name cannot", None, authority.issue(name), case=name)


@test
def mosquitto_and_the_command_need_no_token(folder):
    node, authority = TlsNode(folder), Authority(folder)
    trust_authority(node, authority.file, *SENSORS)
    s7 = authority.issue("s7")
    pathlib.Path(s7.key_file).chmod(0o600)
    files = ("--cert", s7.file, "--key", s7.key_file)
    address = ("-h", "127.0.0.1", "-p", str(node.port), "--cafile", node.authority.file)
    publish = ("mosquitto_pub", *address, *files, "-t", "readings/s7/temp", "-m", "4")
    expect_equal(run(*publish).returncode, 0, "the exit status of mosquitto_pub")
    wait_until(lambda: stored(node, "/readings/**") == ["4"], "the reading is stored")
    files = ("--ca", node.authority.file, "--cert", s7.file, "--cert-key", s7.key_file)
    produce = (*files, "produce", "-n", "/readings/s7/temp", "-d", "5")
    node.weir(*produce)
    access(node, "block", "fleet", "s7")
    expect(run(*publish).returncode != 0, "mosquitto_pub is not refused")
    expect("blocked" in node.weir(*produce, status=1).stderr, "the command does not say why")
    expect_equal(stored(node, "/readings/**"), ["4", "5"])


@test
def a_node_asks_for_a_certificate_only_while_it_trusts_an_authority(folder):
    node, authority = TlsNode(folder), Authority(folder, "devices of york")

    def expect_request(is_expected):
        for version in "-tls1_2", "-tls1_3":
            said = run("openssl", "s_client", "-connect", f"127.0.0.1:{node.port}", version, "-msg")
            expect("Finished" in said.stdout, "the handshake has failed", said)
            expect_equal("CertificateRequest" in said.stdout, is_expected, f"asking in {version}")
            expect_equal("devices of york" in said.stdout, is_expected, f"the name in {version}")

    expect_request(False)
    trust_authority(node, authority.file)
    expect_request(True)
    node.restart()
    expect_request(True)
    access(node, "remove", "fleet")
    expect_request(False)


@test
def an_offered_tls_session_neither_loses_nor_outlives_a_certificate(folder):
    node, authority = TlsNode(folder), Authority(folder)
    token = access(node, "add", "shop", "--produce", "/a").stdout.strip()

    def context_of(version, certificate):
        context = tls_context(node, certificate)
        context.maximum_version = version
        return context

    def produce(protocol, context, session=None, token=None):
        with protocol(node, token, context=context, session=session) as client:
            client.produce("/a")
            return client.socket.session, client.socket.session_reused

    expect_accepted(node, token)
    contexts = [context_of(version, authority.issue("s7")) for version in VERSIONS]
    early = [produce(Http, context, token=token)[0] for context in contexts]
    trust_authority(node, authority.file)
    for version, context, session in zip(VERSIONS, contexts, early, strict=True):
        for protocol in PROTOCOLS:
            later, _ = produce(protocol, context, session)
            later, _ = produce(protocol, context, later)
            access(node, "block", "fleet", "s7")
            refusal = refusal_of(produce, protocol, context, later)
            expect_refusal(refusal, "login", "blocked", f"{protocol.__name__} in {version.name}")
            access(node, "unblock", "fleet", "s7")
        bare = context_of(version, None)
        session, _ = produce(Http, bare, token=token)
        _, is_reused = produce(Http, bare, session, token)
        expect(is_reused, f"a client without a certificate cannot resume in {version.name}")


@test
def a_page_from_elsewhere_cannot_use_the_certificate_of_its_browser(folder):
    listed = "https://shop.example"
    env = {"WEIR_HTTP_ORIGINS": listed, "WEIR_HTTP_NAMES": "node1.example"}
    node, authority = TlsNode(folder, env=env), Authority(folder)
    trust_authority(node, authority.file)
    token = access(node, "add", "shop", "--produce", "/a").stdout.strip()
    certificate = authority.issue("alice")

    def post(headers, token=None):
        with Http(node, token, certificate) as client:
            return refusal_of(client.ask, "POST /events/a", "x", headers)

    rebound = {"Host": "evil.example", "Origin": "https://evil.example"}
    for headers, kind, words in (
        ({"Origin": "https://evil.example"}, "rights", "http_origins"),
        ({"Origin": "null"}, "rights", "http_origins"),
        ({"Sec-Fetch-Site": "cross-site"}, "rights", "http_origins"),
        ({"Host": "evil.example"}, "rights", "http_names"),
        (rebound | {"Sec-Fetch-Site": "same-origin"}, "rights", "http_names"),
        ({"Origin": listed}, "login", "token"),
        ({"Origin": "http://localhost"}, "login", "token"),
        ({"Origin": "https://localhost", "Sec-Fetch-Site": "same-site"}, "login", "token"),
    ):
        expect_refusal(post(headers), kind, words, str(headers))
    with Http(node, None, certificate) as client:
        client.produce("/b")
        refusal = refusal_of(client.ask, "POST /events/a", "x", {"Origin": listed})
        expect_refusal(refusal, "login", "token", "a listed page on a connection that was used")
    expect_equal(admin(node, "consume", "-n", "/a").lines, [], "events")
    own = {"Host": "node1.example", "Origin": "https://node1.example"}
    expect_equal(post(own), None, "the refusal of the node's own page")
    expect_equal(post({"Origin": listed}, token), None, "the refusal of a listed page's token")


@test
def in_redis_too_a_token_decides_over_a_certificate(folder):
    node, authority = TlsNode(folder), Authority(folder)
    trust_authority(node, authority.file, "--produce", "**", "--connections", "1")
    token = access(node, "add", "shop", "--produce", "/a").stdout.strip()
    certificate = authority.issue("s7")
    with Redis(node, None, certificate) as first:
        first.produce("/a")
        refusal = attempt(Redis, node, None, certificate)
        expect(refusal and "maximum of connections" in refusal.text, "no refusal", refusal)
        expect_equal(attempt(Redis, node, token, certificate), None, "the refusal of a token")
        first.send("AUTH", "weir_" + "A" * 43)
        first.send("XADD", "/a", "*", "data", "after a wrong token")
        expect(first.wait_closed().startswith(b"-WRONGPASS"), "a wrong token is accepted")
    expect_equal(stored(node, "/a"), ["x", "x"], "the events")


@test
def a_key_that_is_costly_to_use_ends_the_handshake(folder):
    node, authority = TlsNode(folder), Authority(folder)
    trust_authority(node, authority.file)

    def log_in(exponent):
        files = types.SimpleNamespace(file=f"{folder}/rsa.pem", key_file=f"{folder}/rsa.key")
        made = run(
            *("openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", "/CN=s7"),
            *("-pkeyopt", f"rsa_keygen_pubexp:{exponent}"),
            *("-addext", "basicConstraints=critical,CA:FALSE"),
            *("-CA", authority.file, "-CAkey", authority.key_file),
            *("-keyout", files.key_file, "-out", files.file),
        )
        expect_equal(made.returncode, 0, made.stderr)
        try:
            return attempt(Http, node, None, files)
        except OSError as error:
            return error

    expect_equal(log_in(65537), None, "the refusal of an ordinary key")
    for exponent in 2**40 + 1, 2**200 + 1:
        expect(isinstance(log_in(exponent), OSError), f"the exponent {exponent} is used")


@test
def a_fleet_follows_a_change_of_its_authority(folder):
    node, old, new = TlsNode(folder), Authority(folder, "old"), Authority(folder, "new")
    trust_authority(node, bundle(f"{folder}/both.pem", old, new))
    contexts = [tls_context(node, authority.issue("s7")) for authority in (old, new)]
    pairs = [[Mqtt(node, context=context) for context in contexts] for _ in range(250)]
    access(node, "change", "fleet", "--authority", new.file)
    for ending, staying in pairs:
        expect(b"does not trust its authority" in ending.wait_closed(), "no reason is told")
        with staying:
            staying.ping()


@test
def trust_refuses_a_file_that_is_not_an_authority(folder):
    node, authority = TlsNode(folder), Authority(folder)
    with_key = pathlib.Path(folder, "with-key.pem")
    with_key.write_bytes(authority.pem + pathlib.Path(authority.key_file).read_bytes())
    pathlib.Path(folder, "text").write_text("hello\n")
    for file, words in (
        (authority.issue("s7").file, "sign"),
        (str(with_key), "private key"),
        (f"{folder}/text", "certificate"),
        (f"{folder}/missing", "missing"),
    ):
        said = access(node, "trust", "fleet", "--authority", file, status=None)
        expect(said.status != 0 and words in said.stderr, f"no failure with {words!r}", said)
    expect("fleet" not in access(node, "list").stdout, "a refused source is listed")


if __name__ == "__main__":
    main()
