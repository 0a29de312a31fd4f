#!/usr/bin/env python3
"""A connection ends when its login expires, is blocked, or loses its last rule or its key."""

import time

from harness.logins import (
    AUDIENCE,
    Authority,
    Provider,
    SigningKey,
    bundle,
    claims_of,
    write_key_set,
)
from harness.weir_test import SLOWNESS, expect, main, test
from login_clients import (
    PROTOCOLS,
    Refused,
    TlsNode,
    access,
    announce,
    expect_accepted,
    expect_delivery,
    expect_forbidden,
    expect_refused,
    open_tails,
    trust_authority,
    trust_issuer,
)

LEEWAY = 60
ALL = ("--produce", "**", "--read", "**")


def expect_ended(tail, words, case):
    """The tail gets no further event, and learns why."""
    case = f"{case}: the tail in {type(tail).__name__}"
    try:
        expect(False, f"{case} has got an event", tail.receive())
    except Refused as refused:
        expect(words in refused.refusal.text, f"{case} ends without {words!r}", refused.refusal)
    except (EOFError, TimeoutError) as error:
        expect(False, f"{case} is told no reason", error)


class Login:
    """A tail and an idle connection in each protocol."""

    def __init__(self, node, name, token=None, certificate=None):
        self.node, self.name, self.credentials = node, name, (token, certificate)
        self.idle = [protocol(node, token, certificate) for protocol in PROTOCOLS]
        for client in self.idle:
            client.produce("/a")
        self.tails = open_tails(node, f"/tails/{name}", token, certificate)

    def expect_working(self):
        expect_delivery(self.node, f"/tails/{self.name}", self.tails)
        for client in self.idle:
            client.produce("/a")

    def expect_told(self, words):
        for tail in self.tails:
            expect_ended(tail, words, self.name)
        expect_refused(self.node, words, *self.credentials, case=self.name)

    def expect_revoked(self, words):
        """An event that comes after the command has returned must reach no tail."""
        announce(self.node, f"/tails/{self.name}", "too late")
        self.expect_told(words)

    def expect_closed(self):
        for client in self.idle + self.tails:
            try:
                client.wait_closed()
            except TimeoutError:
                expect(False, f"{self.name}: a connection in {type(client).__name__} stays open")


def revoke_jwts(node, folder):
    """Returns the logins that have ended, and a login that must have survived."""
    kept, withdrawn = SigningKey(), SigningKey()

    def trust(verb, source, *keys):
        issuer = ("--issuer", f"https://{source}.example", "--audience", AUDIENCE)
        access(node, verb, source, *issuer, "--keys", write_key_set(f"{folder}/keys", *keys))

    def log_in(name, source="company", key=kept, team="staff"):
        return Login(node, name, key.sign(claims_of(f"https://{source}.example", name, team=team)))

    trust("trust", "company", kept, withdrawn)
    trust("trust", "partner", kept)
    for rule, source, team in (
        ("staff", "company", "staff"),
        ("interns", "company", "interns"),
        ("temps", "company", "temps"),
        ("guests", "partner", "staff"),
    ):
        access(node, "add", rule, "--from", source, "--claim", f"team={team}", *ALL)
    survivor = log_in("survivor")
    blocked, guest = log_in("blocked"), log_in("guest", "partner")
    ruled, keyed = log_in("ruled", team=["interns", "temps"]), log_in("keyed", key=withdrawn)

    access(node, "block", "company", "blocked")
    blocked.expect_revoked("blocked")
    access(node, "remove", "interns")
    ruled.expect_working()
    access(node, "remove", "temps")
    ruled.expect_revoked("no rule")
    access(node, "remove", "partner")
    guest.expect_revoked("issuer")
    trust("change", "company", kept)
    keyed.expect_revoked("key")
    return [blocked, ruled, guest, keyed], survivor


def revoke_certificates(node, folder):
    kept, replaced, other = (Authority(folder, name) for name in ("kept", "replaced", "other"))
    trust_authority(node, bundle(f"{folder}/both.pem", kept, replaced))
    access(node, "trust", "lab", "--authority", other.file)
    access(node, "add", "probes", "--from", "lab", *ALL)
    survivor, stolen, old, probe = (
        Login(node, name, certificate=authority.issue(name))
        for name, authority in (("s1", kept), ("s2", kept), ("s3", replaced), ("p1", other))
    )
    access(node, "block", "fleet", "s2")
    stolen.expect_revoked("blocked")
    access(node, "change", "fleet", "--authority", kept.file)
    old.expect_revoked("authority")
    access(node, "remove", "probes")
    probe.expect_revoked("no rule")
    return [stolen, old, probe], survivor


@test
def tails_and_idle_connections_end_when_their_login_is_revoked(folder):
    """A node closes a refused connection after 10 s, so all cases share that wait."""
    node = TlsNode(folder)
    people, person = revoke_jwts(node, folder)
    devices, device = revoke_certificates(node, folder)
    for login in people + devices:
        login.expect_closed()
    person.expect_working()
    device.expect_working()
    access(node, "remove", "fleet")
    announce(node, "/tails/s1", "too late")
    for tail in device.tails:
        expect_ended(tail, "authority", "the last authority is removed")


@test
def tails_and_idle_connections_end_when_their_login_expires(folder):
    node, authority, life = TlsNode(folder), Authority(folder), 5 * SLOWNESS
    with Provider(folder) as provider:
        trust_issuer(node, provider)
        trust_authority(node, authority.file)
        survivor, began = Login(node, "survivor", provider.token()), int(time.time())
        credentials = {
            "jwt": (provider.token(lifetime=life - LEEWAY), None),
            "certificate": (None, authority.issue("s7", end=life)),
            "intermediate": (None, authority.intermediate(end=life).issue("s8")),
        }
        logins = [Login(node, name, *each) for name, each in credentials.items()]
        for login in logins:
            login.expect_told("expired")
            expect(time.time() >= began + life, f"the {login.name} has ended early")
        for login in logins:
            login.expect_closed()
        survivor.expect_working()


@test
def narrower_rights_end_only_the_tails_that_exceed_them(folder):
    node = TlsNode(folder)
    with Provider(folder) as provider:
        trust_issuer(node, provider, "--read", "/news", "--read", "/pay/{name}", "--produce", "/a")
        token = provider.token("alice")
        news, pay = open_tails(node, "/news", token), open_tails(node, "/pay/alice", token)
        access(node, "change", "staff", "--read", "/news")
        announce(node, "/pay/alice", "too late")
        for tail in pay:
            expect_ended(tail, "", "narrower rights")
        expect_delivery(node, "/news", news)
        expect_forbidden(node, "/a", token)


@test
def a_block_lasts_until_it_is_lifted(folder):
    node = TlsNode(folder)
    with Provider(folder) as provider:
        trust_issuer(node, provider)
        for _ in range(2):
            access(node, "block", "company", "alice")
        expect_accepted(node, provider.token("Alice"))
        said = access(node, "remove", "company").stdout
        expect("its blocks count again" in said, "the removal hides the blocks", said)
        access(node, "trust", "company", *provider.trust_options)
        expect_refused(node, "no rule", provider.token("bob"), case="the old source's rule")
        access(node, "add", "staff", "--from", "company", "--anyone", *ALL)
        node.restart()
        expect_refused(node, "blocked", provider.token("alice"))
        access(node, "unblock", "company", "alice")
        expect_accepted(node, provider.token("alice"))


if __name__ == "__main__":
    main()
