#!/usr/bin/env python3
"""The packages in clients/ manage tokens, policies and subscriptions, and list namespaces."""

import json
import re

from harness.answer_cutter import AnswerCutter
from harness.http_requests import LINES, ask
from harness.package_client import Client, scenario
from harness.weir_test import Server, expect, expect_equal, main, wait_until


def snake_case(value):
    """Gives the results of JavaScript the keys of Python."""
    if isinstance(value, list):
        return [snake_case(item) for item in value]
    if not isinstance(value, dict):
        return value
    return {re.sub("[A-Z]", r"_\g<0>", key).lower(): snake_case(value[key]) for key in value}


class Manager(Client):
    """Calls the methods of a package by their names in Python."""

    def __call__(self, method, *arguments, error=None, **options):
        command = {"method": method, "arguments": arguments, "options": options}
        if error:
            return self.fails(error, "manage", **command)["detail"]
        return snake_case(self.ask("manage", **command))


def administrator_token(node):
    return node.weir("access", "add", "root", "--admin").lines[0]


@scenario
def erases_exactly_one_namespace(folder: str, package: str) -> None:
    node = Server(folder)
    token = administrator_token(node)
    call = Manager(package, node, token=token)
    ids = node.produce("/users/a[1]", "1", "2", "3")
    for other in "/users/a1", "/users/a[1]/below":
        node.produce(other, "kept")
    Manager(package, node)("erase", "/users/a[1]", error="Denied")
    call("erase", "/users/*", error="BadRequest")
    expect_equal(call("erase", "/users/a[1]", before=ids[1])["events"], 1, "events before the id")
    erased = call("erase", "/users/a[1]", now=True)
    expect_equal((erased["events"], erased["unreached"]), (2, []), "the remaining events")
    expect_equal([event["data"] for event in node.events("-n", "/users/**")], ["kept"] * 2)


@scenario
def erases_a_tree(folder: str, package: str) -> None:
    node = Server(folder)
    call = Manager(package, node, token=administrator_token(node))
    for name in "/users/4", "/users/4/.a/b", "/users/42":
        node.produce(name, name)
    call("erase", "/users/4", tree="no", error="Mistake")
    call("erase", "/users/4", tree=True, before="1h", error="BadRequest")
    expect_equal(call("erase", "/users/4", tree=True, now=True)["events"], 2, "erased events")
    expect_equal([event["data"] for event in node.events()], ["/users/42"], "remaining events")


@scenario
def manages_tokens_and_policies(folder, package):
    node = Server(folder)
    call = Manager(package, node, token=administrator_token(node))
    rights = {"produce": "/a", "consume": ["/a", "/b/**"], "delegate": True}
    secret = call("add_token", "shop", **rights, expires=3600)["token"]
    call("add_token", "shop", admin=True, error="Conflict")
    root, shop = call("tokens")
    expect_equal((root["admin"], root["expires"]), (True, None), "the administrator")
    expect_equal((shop["produce"], shop["consume"]), (["/a"], ["/a", "/b/**"]), "rights")
    expect(shop["delegate"] and shop["expires"].endswith("Z"), "a wrong token", shop)
    Manager(package, node, token=secret)("remove_token", "root", error="Denied")
    call("set_token_rights", "shop", produce=[], error="BadRequest")
    call("set_token_rights", "shop", consume="/c", monitor=True, delegate=True)
    call("set_token_expiry", "shop", "never")
    changes = {"produce": [], "consume": ["/c"], "monitor": True, "expires": None}
    expect_equal(call("tokens", expired=True)[1], shop | changes, "the changed token")
    call("set_token_rights", "shop", read="/c/**", literal=True)
    expect_equal(call("tokens")[1]["read"], ["/c/\\*\\*"], "a literal name")
    expect_equal(call("remove_token", "shop")["everywhere"], True)
    call("remove_token", "shop", error="NotFound")

    node.produce("/a", "1", "2", "3")
    wait_until(lambda: call("preview_policy", "/a", last=1)["events"] == 2, "the count", 60)
    expect_equal(call("policies", "/a"), [], "policies after the preview")
    call("set_policy", "/a", age=3600, events=7, bytes=9000, done_by="mail", keep=60)
    (policy,) = call("policies", "/a")
    limits = {"age_ms": 3600_000, "events": 7, "bytes": 9000, "last": None, "keep_ms": 60_000}
    expect_equal(policy, policy | limits | {"done_by": ["mail"]}, "the policy")
    expect_equal(call("policies", "/b"), [], "policies of another namespace")
    call("set_policy", "/a", done_by="mail", keep_after_done=60)
    expect_equal(call("policies", "/a")[0]["keep_after_done_ms"], 60_000)
    call("delete_policy", "/a")
    call("delete_policy", "/a", error="NotFound")


@scenario
def lists_all_pages_and_resets_a_subscription(folder, package):
    node = Server(folder)
    call = Manager(package, node)
    names = [f"/n/{number:04} +&ü" for number in range(1001)]
    events = "".join(json.dumps({"namespace": name}) + "\n" for name in names)
    ask(node, "POST", "/events", events, LINES, 201)

    def listed(**options):
        return [row["namespace"] for row in call("namespaces", "/n/*", **options)]

    wait_until(lambda: listed() == names, "all namespaces", 60)
    expect_equal(listed(after=names[0]), names[1:], "exactly one page")
    call("subscribe", "mail", "/n/*")
    expect_equal([row["patterns"] for row in call("subscriptions")], [["/n/*"]], "subscriptions")
    for start, lag in (("end", 0), ("beginning", 1001)):
        expect_equal(call("reset_subscription", "mail", start=start)["name"], "mail")
        wait_until(lambda lag=lag: call("subscription", "mail")["lag_events"] == lag, "the lag", 60)
    call("reset_subscription", "mail", error="BadRequest")
    call("subscription", "other", error="NotFound")


@scenario
def does_not_repeat_a_change_whose_answer_is_lost(folder, package):
    node = Server(folder)
    with AnswerCutter(node, 0) as cutter:
        call = Manager(package, cutter, node, token=administrator_token(node))
        detail = call("add_token", "shop", monitor=True, error="UnknownOutcome")
    expect("remove the token if it exists" in detail, "no remedy", detail)
    wait_until(lambda: len(call("tokens")) == 2, "the token", 60)


if __name__ == "__main__":
    main()
