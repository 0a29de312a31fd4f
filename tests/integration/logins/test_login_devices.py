#!/usr/bin/env python3
"""The MQTT session and the will of a device belong to its login."""

from harness.logins import Authority, Provider, bundle
from harness.mqtt import Message
from harness.weir_test import SLOWNESS, expect, expect_equal, main, test, wait_until
from login_clients import (
    Mqtt,
    TlsNode,
    access,
    admin,
    expect_refusal,
    refusal_of,
    stored,
    trust_authority,
    trust_issuer,
)

LEEWAY = 60
PERSISTENT = {"clean": False, "session_expiry": 3600}


def with_will(node, name, token=None, certificate=None, **properties):
    will = Message(f"status/{name}", name.encode(), properties=properties)
    return Mqtt(node, token, certificate, client_id=name, will=will, **PERSISTENT)


def wait_wills(node, *names):
    wait_until(lambda: set(names) <= set(stored(node, "/status/*")), f"the wills of {names}", 30)
    expect_equal(sorted(stored(node, "/status/*")), sorted(names), "the wills")


@test
def a_will_is_published_after_an_expiry_but_not_after_a_block(folder):
    node, authority, life = TlsNode(folder), Authority(folder), 3 * SLOWNESS
    with Provider(folder) as provider:
        access(node, "trust", "company", *provider.trust_options)
        for rule in "staff", "temps":
            rights = ("--claim", f"team={rule}", "--produce", "/status/{name}")
            access(node, "add", rule, "--from", "company", *rights)
        trust_authority(node, authority.file, "--produce", "/status/{name}")

        def token(name, team="staff", **claims):
            return provider.token(name, team=team, **claims)

        refusal = refusal_of(with_will, node, "other", token("alice"))
        expect(refusal and "/status/other" in refusal.text, "a will for another name", refusal)
        revoked = [
            with_will(node, "blocked", token("blocked")),
            with_will(node, "stolen", certificate=authority.issue("stolen")),
            with_will(node, "temp", token("temp", "temps")),
        ]
        access(node, "block", "company", "blocked")
        access(node, "block", "fleet", "stolen")
        access(node, "remove", "temps")
        for client in revoked:
            client.wait_closed()
        short = life - LEEWAY
        with_will(node, "delayed", token("delayed", lifetime=short), will_delay=life + 1).close()
        with_will(node, "gone", token("gone"), will_delay=life).close()
        access(node, "block", "company", "gone")
        expiring = [
            with_will(node, "expired", token("expired", lifetime=short)),
            with_will(node, "old", certificate=authority.issue("old", end=life)),
        ]
        for client in expiring:
            client.wait_closed()
        wait_wills(node, "delayed", "expired", "old")


@test
def a_will_is_dropped_however_its_login_is_revoked(folder):
    node, root = TlsNode(folder), Authority(folder)
    branch = root.intermediate()
    rights = ("--produce", "/status/{name}")
    trust_authority(node, root.file, *rights)
    access(node, "trust", "branch", "--authority", bundle(f"{folder}/branch.pem", branch))
    with Provider(folder) as provider:
        access(node, "trust", "company", *provider.trust_options)
        access(node, "add", "staff", "--from", "company", "--claim", "team=a", *rights)
        revoked = [
            with_will(node, "moved", provider.token("moved", team="a")),
            with_will(node, "stolen", certificate=branch.issue("stolen")),
        ]
        access(node, "change", "staff", "--claim", "team=b")
        access(node, "block", "branch", "stolen")
        for client in revoked:
            client.wait_closed()
        with_will(node, "last", certificate=branch.issue("last")).close()
        wait_wills(node, "last")


@test
def a_token_and_a_login_with_equal_rights_keep_their_own_client_ids(folder):
    node, authority = TlsNode(folder), Authority(folder)
    rights = ("--read", "/news/**")
    trust_authority(node, authority.file, *rights)
    token, certificate = access(node, "add", "dash", *rights).stdout.strip(), authority.issue("s7")
    with Mqtt(node, token, client_id="dash", **PERSISTENT) as first:
        refusal = refusal_of(Mqtt, node, None, certificate, client_id="dash", **PERSISTENT)
        expect_refusal(refusal, "login", "client id", "a stranger with equal rights")
        first.ping()
    Mqtt(node, None, certificate, client_id="s7", **PERSISTENT).close()
    access(node, "remove", "devices")
    with Mqtt(node, token, client_id="s7", **PERSISTENT) as successor:
        expect(not successor.connack.has_session, "a token gets the session of a login")


@test
def wills_are_judged_by_their_logins_after_a_crash(folder):
    node, authority = TlsNode(folder), Authority(folder)
    with Provider(folder) as provider:
        trust_issuer(node, provider, "--produce", "/status/{name}")
        trust_authority(node, authority.file, "--produce", "/status/{name}")
        delay = {"will_delay": 2 * SLOWNESS}
        with_will(node, "stolen", certificate=authority.issue("stolen"), **delay).close()
        access(node, "block", "fleet", "stolen")
        with (
            with_will(node, "alice", provider.token("alice"), **delay),
            with_will(node, "s7", certificate=authority.issue("s7"), **delay),
        ):
            node.kill()
        wait_wills(node.start(), "alice", "s7")


@test
def only_the_same_login_or_an_administrator_takes_over_a_session(folder):
    node, authority = TlsNode(folder), Authority(folder)
    rights = ("--read", "/commands/**")
    with Provider(folder) as provider:
        trust_issuer(node, provider, *rights)
        trust_authority(node, authority.file, *rights)
        equal = access(node, "add", "equal", *rights).stdout.strip()
        root = access(node, "add", "root", "--admin").stdout.strip()
        logins = {
            "person": lambda name: (provider.token(name), None),
            "device": lambda name: (None, authority.issue(name)),
        }

        def resume(client_id, credentials, **options):
            return Mqtt(node, *credentials, client_id=client_id, **PERSISTENT | options)

        for client_id, credentials_of in logins.items():
            namespace = f"/commands/{client_id}"
            strangers = [credentials_of("bob"), (equal, None)]
            strangers += [other("alice") for other in logins.values() if other != credentials_of]

            def expect_kept_out(client_id=client_id, strangers=strangers):
                for number, stranger in enumerate(strangers):
                    for clean in False, True:
                        refusal = refusal_of(resume, client_id, stranger, clean=clean)
                        expect_refusal(refusal, "login", "", f"stranger {number} at {client_id}")

            with resume(client_id, credentials_of("alice")) as first:
                first.follow(namespace)
                expect_kept_out()
                first.ping()
                with resume(client_id, credentials_of("alice")) as second:
                    expect(second.connack.has_session, "new credentials lose the session")
                    first.wait_closed()
            admin(node, "produce", "-n", namespace, "-d", "open")
            node.restart()
            expect_kept_out()
            with resume(client_id, credentials_of("alice")) as third:
                expect_equal(third.receive(), "open", "the queued command")
            with resume(client_id, (root, None)) as administrator:
                expect(administrator.connack.has_session, "an administrator loses the session")


if __name__ == "__main__":
    main()
