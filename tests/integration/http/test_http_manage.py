#!/usr/bin/env python3
"""HTTP manages tokens and policies as the command line does, and pages its lists."""

import json
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.http_requests import ask
from harness.weir_test import Server, expect, expect_equal, main, test, wait_until

DOCUMENT = {"Accept": "application/json"}
CHANGES = (
    ("POST", "/tokens/new?admin"),
    ("PUT", "/tokens/shop/rights?admin"),
    ("PUT", "/tokens/shop/expiry?expires=1d"),
    ("DELETE", "/tokens/shop"),
    ("PUT", "/retention?pattern=/new&last=1"),
    ("PUT", "/retention?pattern=/new&last=1&dry-run"),
    ("DELETE", "/retention?pattern=/logs/**"),
)


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


class Administrator:
    """Sends requests with a new administrator's token, and returns their JSON."""

    def __init__(self, node):
        self.node = node
        self.headers = bearer(node.weir("access", "add", "root", "--admin").lines[0])

    def __call__(self, method, target, body=None, status=200):
        body = None if body is None else json.dumps(body)
        return ask(self.node, method, target, body, self.headers | DOCUMENT, status).json()

    def names(self, kind, query=""):
        return [row["name"] for row in self("GET", f"/{kind}?{query}")[kind]]

    def state(self):
        return self("GET", "/tokens"), self("GET", "/retention")


@test
def overlapping_changes_of_a_token_are_applied_in_turn(folder):
    node = Server(folder)
    call = Administrator(node)

    def together(method, *targets):
        with ThreadPoolExecutor(len(targets)) as pool:
            answers = pool.map(lambda to: ask(node, method, to, None, call.headers, None), targets)
            return sorted(answer.status for answer in answers)

    for number in range(30):
        token = f"/tokens/web{number}"
        expect_equal(together("POST", *[f"{token}?admin"] * 4), [201, 409, 409, 409])
        changes = (f"{token}/rights?consume=/a", f"{token}/expiry?expires=90d")
        expect_equal(together("PUT", *changes), [200, 200])
    for row in call("GET", "/tokens")["tokens"][1:]:
        expect(row["expires"] and row["consume"] == ["/a"], "a change is lost", row)


@test
def a_token_works_at_once_and_its_secret_is_shown_once(folder):
    node = Server(folder)
    call = Administrator(node)
    rights = {"produce": ["/a/**", "/b"], "consume": ["/a/**"], "trim": ["/b"], "monitor": True}
    secret = call("POST", "/tokens/shop", rights | {"expires": "90d"}, 201)["token"]
    ask(node, "POST", "/events/b", "x", bearer(secret), 201)
    ask(node, "GET", "/events/b", None, bearer(secret), 403)
    call("POST", "/tokens/shop?admin", status=409)
    shop = call("GET", "/tokens")["tokens"][1]
    listed = node.weir("access", "list", "--output", "json").json_lines()
    printed = next(row for row in listed if row["name"] == "shop")
    expect_equal(shop, shop | printed | rights, "the listed token")

    call("PUT", "/tokens/shop/rights?consume=/b")
    ask(node, "GET", "/events/b", None, bearer(secret))
    ask(node, "POST", "/events/b", "x", bearer(secret), 403)
    expect_equal(call("GET", "/tokens")["tokens"][1]["expires"], shop["expires"], "the expiry")
    for given, shown in (("2999-01-31T10:00:00Z", "2999-01-31T10:00:00.000Z"), ("never", None)):
        call("PUT", "/tokens/shop/expiry", {"expires": given})
        changed = call("GET", "/tokens")["tokens"][1]
        expect_equal((changed["expires"], changed["consume"]), (shown, ["/b"]))
    expect(secret not in str(call.state()), "the list has the secret")

    expect_equal(call("DELETE", "/tokens/shop"), {"everywhere": True, "text": "removed token shop"})
    ask(node, "GET", "/events/b", None, bearer(secret), 401)
    call("DELETE", "/tokens/shop", status=404)
    node.stop()
    expect(secret[5:] not in node.process.stderr.text(), "the log has the secret")


@test
def a_token_with_the_right_to_delegate_derives_tokens(folder):
    node = Server(folder)
    call = Administrator(node)
    maker = {"WEIR_TOKEN": call("POST", "/tokens/web?consume=/s/**&delegate", status=201)["token"]}
    derived = node.weir("access", "derive", "--consume", "/s/7", "--expires", "1h", env=maker)
    visitor = bearer(derived.lines[0])
    ask(node, "GET", "/events/s/7", None, visitor)
    ask(node, "GET", "/tokens", None, visitor, 403)
    expect_equal([row["delegate"] for row in call("GET", "/tokens")["tokens"]], [False, True])
    call("PUT", "/tokens/root/rights?admin&delegate", status=400)
    call("PUT", "/tokens/web/rights?consume=/s/**")
    ask(node, "GET", "/events/s/7", None, visitor, 401)


@test
def a_policy_is_counted_set_and_deleted(folder):
    node = Server(folder)
    call = Administrator(node)
    node.produce("/logs/a", "1", "2", "3")
    target = "/retention?pattern=/logs/**"
    wait_until(lambda: call("PUT", target + "&last=1&dry-run")["events"] == 2, "the count", 60)
    expect_equal(call("GET", "/retention"), {"policies": []}, "policies after the dry run")
    limits = {"age": "7d", "events": 5, "bytes": "1K", "done_by": ["a", "b,c"], "keep": "1s"}
    expect("done-by removes nothing now" in call("PUT", target, limits)["text"], "no remark")
    (policy,) = call("GET", "/retention")["policies"]
    values = [policy[key] for key in ("age_ms", "events", "bytes", "last", "done_by", "keep_ms")]
    expect_equal(values, [7 * 86400_000, 5, 1024, None, ["a", "b,c"], 1000], "limits")
    expect_equal(call("PUT", target + "&last=1"), {"everywhere": True, "text": ""})
    wait_until(lambda: [event["data"] for event in node.events()] == ["3"], "the removal", 60)
    call("DELETE", target)
    call("DELETE", target, status=404)
    expect_equal(call("GET", "/retention"), {"policies": []})


@test
def only_administrators_change_anything_and_no_foreign_page_does(folder):
    node = Server(folder)
    call = Administrator(node)
    most = {"produce": "**", "consume": "**", "trim": "**", "monitor": True}
    shop = bearer(call("POST", "/tokens/shop", most, 201)["token"])
    call("PUT", "/retention?pattern=/logs/**&age=1d")
    before = call.state()
    secret = call.headers["Authorization"].split()[1]
    for method, target in (*CHANGES, ("GET", "/tokens")):
        ask(node, method, target, status=401)
        ask(node, method, target, headers=shop, status=403)
        ask(node, method, target + "?&"["?" in target] + f"token={secret}", status=400)
        for page in ({"Origin": "https://other.example"}, {"Sec-Fetch-Site": "cross-site"}):
            ask(node, method, target, headers=call.headers | page, status=403)
    expect_equal(call.state(), before, "tokens and policies")


@test
def a_mistake_is_named_and_changes_nothing(folder):
    call = Administrator(Server(folder))
    call("POST", "/tokens/shop?consume=/a", status=201)
    call("PUT", "/retention?pattern=/a&age=1d")
    before = call.state()
    for method, target, body, words in (
        ("POST", "/tokens/new", None, "needs a right"),
        ("POST", "/tokens/new?admin=", None, "admin: the value is empty"),
        ("POST", "/tokens/new?consume=", None, "not a right"),
        ("POST", "/tokens/new?consume=/a/*", None, "whole subtree"),
        ("POST", "/tokens/new", {"consume": ["/a"] * 33}, "more than 32"),
        ("POST", "/tokens/new", {"consumes": ["/a"]}, "unknown parameter 'consumes'"),
        ("POST", "/tokens/new?consume=/a&url", None, "must expire"),
        ("POST", "/tokens/new?admin&expires=", None, "is not a time"),
        ("POST", "/tokens/new?admin&expires=@0", None, "not in the future"),
        ("POST", "/tokens/new?admin&expires=1d", {"expires": "never"}, "given twice"),
        ("POST", "/tokens/a%20b?admin", None, "name"),
        ("POST", "/tokens/?admin", None, "name"),
        ("PUT", "/tokens/shop/rights", {"consume": [], "admin": False}, "needs a right"),
        ("PUT", "/tokens/shop/expiry", {"expires": None}, "expires=never"),
        ("DELETE", "/tokens/shop?dry-run", None, "unknown parameter"),
        ("DELETE", "/tokens/shop", {"dry_run": True}, "takes no body"),
        ("PUT", "/retention?age=1d", None, "pattern"),
        ("PUT", "/retention?pattern=&age=1d", None, "pattern"),
        ("PUT", "/retention?pattern=/a", None, "needs a limit"),
        ("PUT", "/retention?pattern=/a&age=7", None, "age: '7'"),
        ("PUT", "/retention?pattern=/a&bytes=0", None, "bytes: '0'"),
        ("PUT", "/retention?pattern=/a&done-by=", None, "done-by: "),
        ("PUT", "/retention?pattern=/a&last=1&keep=1d", None, "keep only delays"),
        ("PUT", "/retention?pattern=/a&last=1&dry-run=", None, "the value is empty"),
        ("PUT", "/retention?pattern=/a%FF&last=1", None, "UTF-8"),
        ("DELETE", "/retention?pattern=/a&dry-run", None, "unknown parameter"),
    ):
        detail = call(method, target, body, 400)["detail"]
        expect(words in detail, f"{method} {target} does not say {words!r}", detail)
    expect_equal(call.state(), before, "tokens and policies")


@test
def lists_come_in_pages_and_without_expired_tokens(folder):
    node = Server(folder)
    call = Administrator(node)
    for name in "dbca":
        call("POST", f"/tokens/{name}?monitor", status=201)
        call("PUT", f"/subscriptions/{name}", status=201)
    for kind in ("tokens", "subscriptions"):
        expect_equal(call.names(kind, "limit=2"), ["a", "b"], kind)
        expect_equal(call.names(kind, "limit=2&after=b"), ["c", "d"], kind)
        expect_equal(call.names(kind, "after=z"), [], kind)
        lines = ask(node, "GET", f"/{kind}?limit=3", headers=call.headers).body.splitlines()
        expect_equal([json.loads(line)["name"] for line in lines], ["a", "b", "c"], kind)

    def has_expired():  # a slow node refuses the change, because its time is over
        ask(node, "PUT", "/tokens/b/expiry?expires=50ms", headers=call.headers, status=None)
        return call("GET", "/tokens?all&after=a")["tokens"][0]["expires"]

    wait_until(has_expired, "an expiry", 60)
    wait_until(lambda: call.names("tokens", "limit=2") == ["a", "c"], "the end of the token")
    expect_equal(call.names("tokens", "limit=2&all"), ["a", "b"], "all tokens")


@test
def a_change_says_that_a_member_lacks_it(folder):
    with Cluster(folder, 2) as cluster:
        node, other = cluster.running()
        call = Administrator(node)
        other.kill()
        for method, target, status in (
            ("POST", "/tokens/shop?monitor", 201),
            ("DELETE", "/tokens/shop", 200),
            ("PUT", "/retention?pattern=/a&last=1", 200),
        ):
            answer = call(method, target, status=status)
            expect(not answer["everywhere"] and "actor" in answer["text"], target, answer["text"])


@test
def null_is_refused_for_a_dry_run_and_for_an_unknown_key_of_a_removal_or_move(folder):
    node = Server(folder)
    call = Administrator(node)
    policy = {"pattern": "/a", "age": "1ms"}
    call("PUT", "/subscriptions/s", {"namespace": "/a", "attempts": None}, 201)
    for nothing in (None, []):
        for key in ("dry_run", "dry-run", "dryRun"):
            call("PUT", "/retention", policy | {key: nothing}, 400)
        for target in ("reset?from=end", "discard?id=1.1", "retry?id=1.1", "replay"):
            refusal = call("POST", f"/subscriptions/s/{target}", {"dry_run": nothing}, 400)
            expect("dry-run" in refusal["detail"], target, refusal)
    for mistyped in (0, "", "no", {}, 0.5):
        call("PUT", "/retention", policy | {"dry_run": mistyped}, 400)
    call("POST", "/subscriptions/s/reset?from=end", {"from": None})
    call("PUT", "/retention?age=1ms&dry-run", policy | {"age": None, "dry_run": None})
    expect_equal(call("GET", "/retention")["policies"], [], "policies")
    call("PUT", "/retention", policy | {"events": None, "done_by": []})  # as the packages send it


if __name__ == "__main__":
    main()
