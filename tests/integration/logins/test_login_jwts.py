#!/usr/bin/env python3
"""A node accepts the JWTs of real libraries, and says in each protocol why it refuses another."""

import base64
import hmac
import json
import os
import pathlib
import ssl
import time
from http.client import HTTPSConnection

from harness.logins import (
    ALGORITHMS,
    AUDIENCE,
    Authority,
    Provider,
    SigningKey,
    base64url,
    claims_of,
    write_key_set,
)
from harness.weir_test import SLOWNESS, Process, expect, expect_equal, free_port, main, test
from harness.wire import MALFORMED
from login_clients import (
    EVERYTHING,
    PROTOCOLS,
    Http,
    Native,
    TlsNode,
    access,
    attempt,
    expect_accepted,
    expect_forbidden,
    expect_refusal,
    expect_refused,
    refusal_of,
    stored,
    trust_authority,
    trust_issuer,
)

NPM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "npm_provider")
ISSUER = "https://login.example"  # never asked, because its keys come from a file
LENGTH_MAX = 15000


def trust_keys(node, file, name="company", issuer=ISSUER):
    access(node, "trust", name, "--issuer", issuer, "--audience", AUDIENCE, "--keys", file)
    access(node, "add", f"{name}-staff", "--from", name, "--anyone", *EVERYTHING)


def start(folder, *keys):
    node = TlsNode(folder)
    trust_keys(node, write_key_set(f"{folder}/keys.json", *keys))
    return node


def valid(**changes):
    return claims_of(ISSUER, **changes)


def run_node_js(script, *arguments):
    modules = os.path.join(NPM, "node_modules")
    expect(os.path.isdir(modules), f"{modules} is missing: run deploy/install-deps --tests")
    return Process(["node", os.path.join(NPM, script), *arguments])


def of_length(key, length):
    """A part never has 4n + 1 characters, so the header is padded too."""
    near = (length - len(key.sign(valid()))) * 3 // 4
    tokens = (
        key.sign(valid(padding="x" * count), {"padding": "x" * more})
        for more in range(3)
        for count in range(near - 40, near)
    )
    return next(token for token in tokens if len(token) == length)


def malformed(key):
    header = {"alg": key.algorithm, "kid": key.kid}
    good = key.sign(valid())
    head, claims, signature = good.split(".")

    def repeating(members, name, value):
        return json.dumps(members).replace("{", f'{{"{name}": "{value}", ', 1).encode()

    return {
        "an opaque token": (base64url(bytes(range(32))), "JWT"),
        "two parts": (f"{head}.{claims}", "three parts"),
        "five parts, as if encrypted": (f"{good}.{claims}.{signature}", "encrypted"),
        "padding": (f"{good}==", "base64url"),
        "a character of plain base64": (f"{head}.{claims}.+{signature[1:]}", "base64url"),
        "claims that are not JSON": (key.sign_raw(header, b"alice"), "JSON"),
        "claims that are a list": (key.sign_raw(header, b"[]"), "JSON"),
        "a repeated claim": (key.sign_raw(header, repeating(valid(), "sub", "root")), "twice"),
        "a repeated header": (key.sign_raw(repeating(header, "alg", "none"), valid()), "twice"),
        "crit": (key.sign(valid(), {"crit": ["exp"]}), "crit"),
    }


def wrongly_signed(key, rsa_key, weak_key, others_key, stranger):
    """`others_key` belongs to another trusted issuer, and `stranger` to none."""
    unsigned = key.sign_raw({"alg": "none", "kid": key.kid}, valid()).rpartition(".")[0]
    shared = key.sign_raw({"alg": "HS256", "kid": rsa_key.kid}, valid()).rpartition(".")[0]
    digest = hmac.digest(json.dumps(rsa_key.jwk).encode(), shared.encode(), "sha256")
    head, _, signature = key.sign(valid()).split(".")
    altered = f"{head}.{base64url(json.dumps(valid(subject='root')).encode())}.{signature}"
    own_key = stranger.keys[0]
    pointers = {
        "jwk": own_key.jwk,
        "jku": stranger.issuer + "/keys",
        "x5u": stranger.issuer + "/certificate",
        "x5c": ["".join(stranger.authority.pem.decode().splitlines()[1:-1])],
    }

    def with_rsa(algorithm):
        return rsa_key.sign_raw({"alg": algorithm, "kid": rsa_key.kid}, valid(), algorithm)

    return {
        "alg none": (unsigned + ".", "alg"),
        "HS256 with the public key": (f"{shared}.{base64url(digest)}", "alg"),
        "RS512": (with_rsa("RS512"), "alg"),
        "no alg": (key.sign_raw({"kid": key.kid}, valid()), "alg"),
        "PS256 with a key that names no algorithm": (with_rsa("PS256"), "algorithm"),
        "RSA with 1,024 bits": (weak_key.sign(valid()), "key"),
        "an unknown kid": (own_key.sign(valid()), "key"),
        "the key of another issuer": (others_key.sign(valid()), "key"),
        "another key under a known kid": (own_key.sign(valid(), {"kid": key.kid}), "signature"),
        "altered claims": (altered, "signature"),
        "a key in the header": (own_key.sign(valid(), pointers), "key"),
        "a key in the header, under a known kid": (
            own_key.sign(valid(), pointers | {"kid": key.kid}),
            "signature",
        ),
    }


def with_wrong_claims(key):
    now = int(time.time())
    cases = {
        "no iss": (valid(iss=None), "iss"),
        "iss with a slash": (valid(iss=ISSUER + "/"), "issuer"),
        "iss in capitals": (valid(iss=ISSUER.upper()), "issuer"),
        "no sub": (valid(sub=None), "sub"),
        "an empty sub": (valid(sub=""), "sub"),
        "a number as sub": (valid(sub=7), "sub"),
        "a sub of 256 bytes": (valid(sub="x" * 256), "sub"),
        "a sub with a newline": (valid(sub="a\nb"), "sub"),
        "a sub with a zero byte": (valid(sub="root\0x"), ""),
        "no aud": (valid(aud=None), "aud"),
        "another aud": (valid(aud="weir-console"), "aud"),
        "a list of other auds": (valid(aud=["shop", "wei"]), "aud"),
        "no exp": (valid(exp=None), "exp"),
        "a text as exp": (valid(exp=str(now + 3600)), "exp"),
        "exp beyond the leeway": (valid(exp=now - 61), "expired"),
        "nbf beyond the leeway": (valid(nbf=now + 600), "not valid"),
    }
    tokens = {case: (key.sign(claims), words) for case, (claims, words) in cases.items()}
    return tokens | {"another typ": (key.sign(valid(), {"typ": "logout+jwt"}), "typ")}


@test
def each_violated_rule_is_named_in_each_protocol(folder):
    key, others_key = SigningKey(), SigningKey()
    rsa_key, weak_key = SigningKey("RS256"), SigningKey("RS256", rsa_bits=1024)
    del rsa_key.jwk["alg"]
    node = start(folder, key, rsa_key, weak_key)
    trust_keys(node, write_key_set(f"{folder}/other", others_key), "other", "https://other.example")
    with Provider(folder) as stranger:
        cases = malformed(key) | with_wrong_claims(key)
        cases |= wrongly_signed(key, rsa_key, weak_key, others_key, stranger)
        cases["an issuer that is not trusted"] = (stranger.token(), "issuer")
        for case, (token, words) in cases.items():
            expect_refused(node, words, token, case=case)
        expect_equal(stranger.requests, [], "requests to the addresses in JWTs")
    expect_equal(stored(node, "/a"), [], "events")
    expect_accepted(node, rsa_key.sign(valid()), case="RS256 with a key that names no algorithm")
    for case in "exp beyond the leeway", "nbf beyond the leeway":
        before = time.strftime("%Y-%m-%dT%H:%M", time.gmtime())
        text = attempt(Http, node, cases[case][0]).text
        after = time.strftime("%Y-%m-%dT%H:%M", time.gmtime())
        expect(before in text or after in text, f"{case}: the node's time is missing", text)
    log = node.process.stderr.text()
    expect(not any(token in log for token, _ in cases.values()), "the log has a JWT")


@test
def all_allowed_forms_from_pyjwt_are_accepted(folder):
    keys = [SigningKey(algorithm) for algorithm in ALGORITHMS]
    node, key, now = start(folder, *keys), keys[2], int(time.time())
    cases = {each.algorithm: each.sign(valid()) for each in keys}
    for kind in "at+jwt", "application/at+jwt", "JWT", None:
        cases[f"typ {kind}"] = key.sign(valid(), {"typ": kind})
    cases |= {
        "no kid": key.sign_raw({"alg": key.algorithm}, valid()),
        "a list as aud": key.sign(valid(aud=["shop", AUDIENCE])),
        "nbf within the leeway": key.sign(valid(nbf=now + 55)),
        "exp within the leeway": key.sign(valid(exp=now - 1)),
        "a fraction in exp": key.sign(valid(exp=now + 3600.5)),
        "a sub of 255 bytes": key.sign(valid(sub="é" * 127 + "x")),
        "the greatest length": of_length(key, LENGTH_MAX),
    }
    for case, token in cases.items():
        expect_accepted(node, token, case=case)
    expect_equal(len(stored(node, "/a")), len(cases) * len(PROTOCOLS), "the number of events")
    for case in "RS256", "the greatest length":
        node.weir("produce", "-n", "/command", "-d", case, env={"WEIR_TOKEN": cases[case]})
    file = pathlib.Path(folder, "token")
    file.touch(0o600)
    file.write_text(cases["the greatest length"] + "\n")
    read = node.weir("--token-file", str(file), "consume", "-n", "/command", "--output", "raw")
    expect_equal(read.lines, ["RS256", "the greatest length"])


@test
def a_jwt_with_one_character_too_many_is_refused(folder):
    key = SigningKey()
    node, token = start(folder, key), of_length(key, LENGTH_MAX + 1)
    words = f"at most {LENGTH_MAX} characters"
    for protocol in PROTOCOLS:
        # The native protocol bounds the field, so its clients check the length themselves.
        wanted = (MALFORMED, "length") if protocol is Native else ("login", words)
        expect_refusal(attempt(protocol, node, token), *wanted, protocol.__name__)
    said = node.weir("consume", env={"WEIR_TOKEN": token}, status=None)
    expect(said.status != 0 and words in said.stderr, "the command does not name the limit", said)


@test
def all_algorithms_from_jose_are_accepted(folder):
    made = json.loads(run_node_js("sign.mjs", ISSUER).stdout.wait_lines(1, 60)[0])
    pathlib.Path(folder, "keys.json").write_text(json.dumps({"keys": made["keys"]}))
    node = TlsNode(folder)
    trust_keys(node, f"{folder}/keys.json")
    for algorithm in ALGORITHMS:
        expect_accepted(node, made["tokens"][algorithm], case=algorithm)


@test
def a_client_of_oidc_provider_gets_the_rights_of_its_scope(folder):
    authority, port = Authority(folder), free_port()
    certificate = authority.issue("provider", "server")
    provider = run_node_js("provider.mjs", str(port), certificate.file, certificate.key_file)
    node = TlsNode(folder)
    provider.stdout.wait_line("^ready$", 60)
    issuer = ("--issuer", f"https://127.0.0.1:{port}", "--issuer-ca", authority.file)
    access(node, "trust", "company", *issuer, "--audience", AUDIENCE)
    for scope in "invoices", "reports":
        rule = ("--claim", f"scope={scope}", "--produce", f"/{scope}/{{name}}")
        access(node, "add", scope, "--from", "company", *rule)

    context = ssl.create_default_context(cafile=authority.file)
    connection = HTTPSConnection("127.0.0.1", port, context=context, timeout=30 * SLOWNESS)
    headers = {"Content-Type": "application/x-www-form-urlencoded", **basic("billing", "secret")}
    connection.request("POST", "/token", "grant_type=client_credentials&scope=invoices", headers)
    token = json.load(connection.getresponse())["access_token"]
    expect_accepted(node, token, namespace="/invoices/billing")
    expect_forbidden(node, "/reports/billing", token)


def basic(user, password):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


@test
def http_takes_a_jwt_as_a_basic_password_but_not_in_a_url(folder):
    key = SigningKey()
    node, token = start(folder, key), key.sign(valid())

    def ask(line, headers=None):
        with Http(node) as client:
            return refusal_of(client.ask, line, "x" if "POST" in line else "", headers)

    expect_equal(ask("POST /events/a", basic("anybody", token)), None, "the refusal of Basic")
    expired = basic("anybody", key.sign(valid(lifetime=-61)))
    expect_refusal(ask("POST /events/a", expired), "login", "expired", "Basic")
    from_page = basic("anybody", token) | {"Sec-Fetch-Site": "same-origin"}
    expect_refusal(ask("POST /events/a", from_page), "login", "token", "Basic in a browser")
    for line in f"POST /events/a?token={token}", f"GET /events/a?follow&token={token}":
        refusal = ask(line)
        expect(refusal and "URL" in refusal.text, f"a JWT in the URL of {line[:4]}", refusal)
    expect_equal(stored(node, "/a"), ["x"])
    expect(token not in node.process.stderr.text(), "the log has the JWT")


@test
def a_token_decides_over_a_certificate(folder):
    node, authority = TlsNode(folder), Authority(folder)
    with Provider(folder) as provider:
        trust_issuer(node, provider, "--produce", "/people")
        trust_authority(node, authority.file, "--produce", "/devices")
        plain = access(node, "add", "shop", "--produce", "/people").stdout.strip()
        own, foreign = authority.issue("s7"), Authority(folder).issue("s7")
        for token in provider.token(), plain:
            expect_accepted(node, token, own, "/people")
            expect_accepted(node, token, foreign, "/people")
            expect_forbidden(node, "/devices", token, own)
        expect_refused(node, "expired", provider.token(lifetime=-61), own)
        expect_refused(node, "token", "weir_" + "A" * 43, own)


if __name__ == "__main__":
    main()
