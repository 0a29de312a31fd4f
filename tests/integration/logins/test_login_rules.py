#!/usr/bin/env python3
"""Rules alone give rights to a login, and lists, limits and the audit log know it by its name."""

import json
import pathlib
import re

from harness.logins import Provider
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until
from login_clients import (
    PROTOCOLS,
    Http,
    Native,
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
    trust_issuer,
)

NO_RULE = "no rule"


def start(folder, provider):
    node = TlsNode(folder)
    access(node, "trust", "company", *provider.trust_options)
    return node


def add_rule(node, name, *options, **others):
    return access(node, "add", name, "--from", "company", *options, **others)


@test
def a_rule_applies_only_if_all_its_claims_match(folder):
    rules = {  # the claims of a rule: claims that match it, and claims that do not
        "team=blue": (
            [{"team": "blue"}, {"team": ["red", "blue"]}],
            [{"team": t} for t in ("Blue", "blues", "red blue", [["blue"]], {"blue": "blue"})],
        ),
        "scope=write": (
            [{"scope": s} for s in ("write", "read write delete", ["write"])],
            [{"scope": s} for s in ("rewrite writer", "read,write", "")],
        ),
        "realm.roles=ops": (
            [{"realm": {"roles": ["dev", "ops"]}}, {"realm.roles": "ops"}],
            [{"realm.roles": "dev", "realm": {"roles": "ops"}}, {"realm": "ops"}, {"roles": "ops"}],
        ),
        "https://shop.example/role=a=b": ([{"https://shop.example/role": "a=b"}], []),
        "site=york verified=true": (
            [{"site": "york", "verified": True}],
            [{"site": "york"}, {"verified": True}, {"site": "york", "verified": False}],
        ),
    }
    with Provider(folder) as provider:
        node = start(folder, provider)
        for number, (wanted, (matching, others)) in enumerate(rules.items()):
            options = [word for claim in wanted.split() for word in ("--claim", claim)]
            add_rule(node, f"rule{number}", *options, "--produce", f"/{number}")
            for claims in matching:
                expect_accepted(node, provider.token(**claims), None, f"/{number}", str(claims))
            for claims in others:
                expect_refused(node, NO_RULE, provider.token(**claims), case=str(claims))
        node.process.stderr.wait_line("rule rule0 needs the claim")
        both = provider.token(team="blue", scope="write")
        expect_accepted(node, both, namespace="/0")
        expect_accepted(node, both, namespace="/1")
        expect_forbidden(node, "/2", both)


@test
def a_claim_alone_gives_nothing(folder):
    boasts = {"admin": True, "scope": "admin produce:**", "rights": "admin", "groups": ["staff"]}
    with Provider(folder) as provider, Provider(folder) as other:
        node = start(folder, provider)
        access(node, "add", "root", "--admin")
        token = provider.token("root", **boasts)
        expect_refused(node, NO_RULE, token)
        access(node, "trust", "other", *other.trust_options)
        access(node, "add", "guests", "--from", "other", "--anyone", "--produce", "**")
        expect_refused(node, NO_RULE, token, case="the rule of another source")
        add_rule(node, "staff", "--anyone", "--produce", "/a")
        expect_accepted(node, token)
        expect_forbidden(node, "/b", token)
        expect_forbidden(node, "/a", token, reads=True)
        with Http(node, token) as client:
            expect_refusal(refusal_of(client.ask, "GET /tokens"), "rights", "admin", "the tokens")


@test
def unsafe_rules_are_refused(folder):
    cases = {
        "--produce /a": "--anyone",
        "--anyone --admin": "--anyone",
        "--claim a=b --read /a --url --expires 1h": "--url",
        "--claim a=b --read /a --delegate": "--delegate",
        "--claim a --read /a": "NAME=VALUE",
    }
    with Provider(folder) as provider:
        node = start(folder, provider)
        for options, words in cases.items():
            said = add_rule(node, "unsafe", *options.split(), status=None)
            expect(said.status != 0 and words in said.stderr, f"no word of {words}", said)
        said = access(node, "add", "unsafe", "--from", "nobody", "--read", "/a", status=None)
        expect(said.status != 0 and "nobody" in said.stderr, "an unknown source", said)
        expect("unsafe" not in access(node, "list").stdout, "a refused rule is listed")


@test
def a_name_reaches_only_its_own_namespaces(folder):
    with Provider(folder) as provider:
        node = start(folder, provider)
        add_rule(
            node, "people", "--anyone", "--produce", "/people/{name}/**", "--produce", "/{name}"
        )
        add_rule(node, "lobby", "--claim", "lobby=yes", "--produce", "/lobby")
        for name in "alice", "alice@shop.example", "auth0:7":
            expect_accepted(node, provider.token(name), namespace=f"/people/{name}/notes")
            expect_accepted(node, provider.token(name), namespace=f"/{name}")
            expect_forbidden(node, f"/people/{name}2/notes", provider.token(name))
            expect_forbidden(node, "/people/bob/notes", provider.token(name))
        for name in "**", "*", "a/b", "b?b", "[b]ob", "\\bob", "$weir", ".links", "..":
            expect_refused(node, NO_RULE, provider.token(name), case=name)
            token = provider.token(name, lobby="yes")
            expect_accepted(node, token, namespace="/lobby", case=name)
            for namespace in "/people/bob/notes", "/people/a/b/notes", f"/people/{name}/notes":
                expect(attempt(Native, node, token, None, namespace), f"{name} in {namespace}")
        expect_forbidden(node, "/people/bob/notes", provider.token("{name}"))


def audit_lines(node, act):
    return re.findall(rf"(?m)^\S+ +\w+ +audit: {act} (.*)$", node.process.stderr.text())


@test
def an_administrator_logs_in_and_the_audit_log_names_the_login(folder):
    hostile = 'x" outcome=done token="root\\'
    alice = 'token="operators" source="company" login="alice"'
    with Provider(folder) as provider:
        node = start(folder, provider)
        add_rule(node, "operators", "--claim", "groups=ops", "--admin")
        add_rule(node, "staff", "--anyone", "--read", "/a")
        operator = {"WEIR_TOKEN": provider.token("alice", groups=["ops"])}
        node.weir("access", "add", "shop", "--monitor", env=operator)
        node.weir("access", "block", "company", "mallory", env=operator)
        node.weir("access", "remove", "shop", env={"WEIR_TOKEN": provider.token(hostile)}, status=1)
        node.process.stderr.wait_line("audit: access-remove")
        for act, wanted in {
            "access-trust": ['name="company"', provider.issuer],
            "access-add": ['name="shop"', alice, "outcome=done"],
            "access-block": ["company", "mallory", alice],
            "access-remove": [f"login={json.dumps(hostile)} address=", "outcome=denied"],
        }.items():
            line = audit_lines(node, act)[-1]
            expect(all(part in line for part in wanted), f"{act} lacks a part of {wanted}", line)
        listed = access(node, "list").stdout
        for word in "company", provider.issuer, "operators", "groups=ops", "mallory", "shop":
            expect(word in listed, f"the list lacks {word}", listed)

        node.restart()
        expect_refused(node, "sub", provider.token("x\n2027-01-01 info audit: forged \x1b[2J"))
        node.process.stderr.wait_line("refused")
        log = node.process.stderr.text()
        expect("\n2027-01-01 info" not in log and "\x1b" not in log, "a subject in the log", log)


def connections(node):
    listing = json.loads(admin(node, "clients", "--output", "json").stdout)
    return {row["token"]: row["connections"] for row in listing["clients"]}


@test
def all_logins_count_for_their_first_rule_and_share_its_limit(folder):
    with Provider(folder) as provider:
        node = start(folder, provider)
        add_rule(node, "staff", "--anyone", "--produce", "/a")
        add_rule(node, "interns", "--claim", "role=intern", "--read", "/a", "--connections", "4")
        clients = [each(node, provider.token(each.__name__, role="intern")) for each in PROTOCOLS]
        for client in clients:
            client.follow("/a")
        expect_equal(connections(node).get("interns"), 4, "the connections of the first rule")
        expect_equal(connections(node).get("staff", 0), 0, "the connections of the second rule")
        for protocol in PROTOCOLS:
            refusal = attempt(protocol, node, provider.token("fifth", role="intern"))
            expect(refusal and "connections" in refusal.text, protocol.__name__, refusal)
        expect_accepted(node, provider.token("alice"))
        clients.pop().close()
        token = provider.token("fifth", role="intern")
        wait_until(lambda: not attempt(Http, node, token), "the place is free")


@test
def a_worker_continues_its_subscription_with_a_new_jwt(folder):
    with Provider(folder) as provider:
        node = TlsNode(folder)
        trust_issuer(node, provider, "--consume", "/jobs/{name}/**")

        def work(subject, **options):
            words = ("--subscription", "mail", "-n", "/jobs/alice/**", "--stop-when-empty")
            env = {"WEIR_TOKEN": provider.token(subject)}
            return node.weir("consume", *words, "--output", "raw", env=env, **options)

        admin(node, "produce", "-n", "/jobs/alice/1", "-d", "first")
        expect_equal(work("alice").lines, ["first"])
        admin(node, "produce", "-n", "/jobs/alice/1", "-d", "second", "-d", "third")
        expect_equal(work("bob", status=1).lines, [], "the jobs of another login")
        with Http(node, provider.token("alice")) as client:
            [job] = json.load(client.ask("POST /subscriptions/mail/next?wait=20s"))["events"]
        expect_equal(job["data"], "second")
        leases = json.dumps({"leases": [job["lease"]]})
        with Http(node, provider.token("bob")) as client:
            expect(refusal_of(client.ask, "POST /subscriptions/mail/ack", leases), "bob may ack")
        with Http(node, provider.token("alice")) as client:
            client.ask("POST /subscriptions/mail/ack", leases)
        expect_equal(work("alice").lines, ["third"])


@test
def an_import_with_a_new_jwt_stores_no_event_twice(folder):
    pathlib.Path(folder, "source").mkdir()
    source, file = Server(f"{folder}/source"), pathlib.Path(folder, "export.json")
    with Provider(folder) as provider:
        node = TlsNode(folder)
        trust_issuer(
            node, provider, "--produce", "/people/{name}/**", "--consume", "/people/{name}/**"
        )
        for data in "1", "2":
            source.produce("/people/alice/notes", data)
            file.write_text(source.weir("export", "-").stdout)
            node.weir("import", str(file), env={"WEIR_TOKEN": provider.token("alice")})
        said = node.weir(
            "import", str(file), env={"WEIR_TOKEN": provider.token("bob")}, status=None
        )
        expect(said.status != 0, "another login may import these events", said)
        expect_equal(stored(node, "/people/**"), ["1", "2"])


if __name__ == "__main__":
    main()
