#!/usr/bin/env python3
"""docs/openapi.yaml agrees with the routes, with their parameters and with real answers."""

import glob
import json
import os
import re
from http.client import HTTPConnection
from urllib.parse import urlencode

from harness.http_requests import LINES, Answer, ask
from harness.weir_test import ROOT, SLOWNESS, Server, expect, expect_equal, main, test, wait_until

SOURCES = os.path.join(ROOT, "server/frontend/http")
METHODS = ("get", "post", "put", "patch", "delete", "head", "options")
DOCUMENT = {"Accept": "application/json"}
LANE = "70" * 16
OTHER_NODE = "20212223-2425-2627-2829-2a2b2c2d2e2f"
TYPES = {
    "object": (dict,),
    "array": (list,),
    "string": (str,),
    "integer": (int,),
    "number": (int, float),
    "boolean": (bool,),
    "null": (type(None),),
}


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def resolve(node, root):
    """Returns the node with every reference replaced by its target."""
    if isinstance(node, list):
        return [resolve(item, root) for item in node]
    if not isinstance(node, dict):
        return node
    if "$ref" not in node:
        return {key: resolve(value, root) for key, value in node.items()}
    target = root
    for part in node["$ref"].split("/")[1:]:
        target = target[part]
    return resolve(target, root)


def read_operations(server):
    """Returns the served operations by method and path. Each has the parameters of its path too."""
    document = ask(server, "GET", "/openapi.json").json()
    return {
        (method.upper(), path): {
            **item[method],
            "parameters": item.get("parameters", []) + item[method].get("parameters", []),
        }
        for path, item in resolve(document["paths"], document).items()
        for method in METHODS
        if method in item
    }


def parameters_in(place, operation):
    return {each["name"]: each["schema"] for each in operation["parameters"] if each["in"] == place}


def mismatches(value, schema, where):
    """Yields the differences from a schema. Keys that the schema does not list count too."""
    if "anyOf" in schema:
        found = [list(mismatches(value, option, where)) for option in schema["anyOf"]]
        yield from min(found, key=len)
        return
    if "type" not in schema:
        return
    names = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
    if not any(type(value) in TYPES[name] for name in names):
        yield f"{where} is {value!r}, not of the type {names}"
    elif value not in schema.get("enum", [value]):
        yield f"{where}: add {value!r} to the enum"
    elif isinstance(value, str) and not re.search(schema.get("pattern", ""), value):
        yield f"{where}: {value!r} does not match the pattern"
    elif isinstance(value, list):
        for item in value:
            yield from mismatches(item, schema["items"], where + "[]")
    elif isinstance(value, dict):
        yield from (f"{where} lacks {key}" for key in set(schema.get("required", [])) - set(value))
        for key, item in value.items():
            known = schema.get("properties", {}).get(key, schema.get("additionalProperties"))
            if known is None:
                yield f"{where}: add the property {key}"
            else:
                yield from mismatches(item, known, f"{where}.{key}")


def send(server, method, target, body=None, headers=None):
    connection = HTTPConnection("127.0.0.1", server.port, timeout=20 * SLOWNESS)
    try:
        connection.request(method, target, body, headers or {})
        return Answer(connection.getresponse())
    finally:
        connection.close()


def expect_no_faults(faults):
    expect(not faults, "correct docs/openapi.yaml, and build again:", *sorted(set(faults)))


@test
def every_route_is_described(folder):
    operations = read_operations(Server(folder))
    routes = set()
    row = r'\{"(/[^"]*)",\s+HTTP_VERB_(\w+),([^}]*)\}'
    for path, method, rest in re.findall(row, read(os.path.join(SOURCES, "routes.c"))):
        suffix = "".join(re.findall(r'\.suffix = "(.*)"', rest))
        routes.add((method, re.sub(r"(?<=.)/$", "/{}", path) + suffix))
    described = {
        (method, re.sub(r"\{\w+\}", "{}", path))
        for method, path in operations
        if method not in ("HEAD", "OPTIONS")  # the table has no rows for these methods
    }
    expect_no_faults(
        [f"add the operation {method} {path}" for method, path in routes - described]
        + [f"remove the operation {method} {path}" for method, path in described - routes]
    )
    names = [operation["operationId"] for operation in operations.values()]
    expect_equal(len(set(names)), len(names), "the number of distinct operationIds")


def parameters_in_sources():
    """Returns the names that the server looks up in a request's target, each with its file."""
    lookup = re.compile(r'target,\s+"([\w-]+)"|\{"([a-z-]+)", &')
    return {
        in_call or in_table: os.path.basename(path)
        for path in glob.glob(os.path.join(SOURCES, "*.c"))
        for in_call, in_table in lookup.findall(read(path))
    }


def sample_value(schema):
    """Returns a valid value, or None if only the server can make a valid value."""
    schema = schema.get("items", schema)
    by_type = {"boolean": "false", "integer": 1}.get(schema["type"])
    return schema.get("examples", schema.get("enum", [by_type]))[0]


def try_parameters(server, method, path, operation, samples):
    """Sends each sample by itself, and yields a fault for each unexpected answer."""
    described = parameters_in("query", operation)
    target = path.format_map(
        {name: sample_value(schema) for name, schema in parameters_in("path", operation).items()}
    )
    body = None
    if path == "/transactions":
        body = json.dumps({"namespace": "/t", "expect": 0})
    if "lease" in described:
        body = json.dumps({"leases": [samples["lease"]]})

    def answer_to(name):
        value = sample_value(described[name]) if name in described else None
        query = {name: samples[name] if value is None else value}
        if name == "reply" and name in described:
            query["timeout"] = "1ms"  # nobody answers
        if name == "ttl":
            query["ttl"] = "1h"  # an event that expires during a later read would end that read
        if path == "/events" and method != "GET":
            query.setdefault("namespace", "/food/eggs")
        if path == "/retention" and method != "GET":
            query.setdefault("pattern", "/logs/**")
        if path.endswith("/connections"):
            query.setdefault("connections", "9")
        elif path.startswith("/tokens/") and method != "DELETE":
            query.setdefault(*(("expires", "1d") if "expiry" in path else ("consume", "/a")))
        headers = {"Weir-Tag": f"{LANE}.1.2"} if name == "repeat" else {}
        answer = send(server, method, f"{target}?{urlencode(query)}", body, headers)
        return answer.json()["detail"] if answer.status == 400 else ""

    ignores_unknown = not answer_to("never-known")
    for name in described if ignores_unknown else samples:
        refusal = answer_to(name)
        if name in described and re.match(f"unknown parameter '{name}'|{name}: '", refusal):
            yield f"{method} {path} refuses the parameter {name}: {refusal}"
        elif name not in described and not refusal:
            yield f"add the parameter {name} to {method} {path}"


@test
def every_operation_takes_exactly_the_described_parameters(folder):
    server = Server(folder)
    operations = read_operations(server)
    samples = {"never-known": 1}
    for operation in operations.values():
        samples |= {name: sample_value(s) for name, s in parameters_in("query", operation).items()}
    in_sources = parameters_in_sources()
    expect(len(in_sources) > 30, "too few parameters were found in the sources", in_sources)
    faults = [
        f"add the parameter {name}, which {file} reads"
        for name, file in in_sources.items()
        if name not in samples and name != "token"  # the token is a security scheme
    ]
    cursor = ask(server, "POST", "/events/a", "x", status=201).json()["cursor"]
    samples |= {"wait-for": cursor, "lastEventId": cursor}
    ask(server, "PUT", "/subscriptions/mail", status=201)
    leased = ask(server, "POST", "/subscriptions/mail/next?wait=20s").json()
    samples["lease"] = leased["events"][0]["lease"]
    for (method, path), operation in operations.items():
        if method not in ("HEAD", "OPTIONS"):
            faults += try_parameters(server, method, path, operation, samples)
    expect_no_faults(faults)


@test
def the_declared_defaults_go_with_every_flag(folder):
    """Generated clients send all of them with each request."""
    server = Server(folder)
    # The event is final, or a read with until-final would wait for ever.
    stored = ask(server, "POST", "/events/a?expect=any&final", "x", status=201).json()
    faults = []
    for (method, path), operation in read_operations(server).items():
        schemas = parameters_in("query", operation)
        defaults = {name: each["default"] for name, each in schemas.items() if "default" in each}
        flags = [name for name, each in schemas.items() if each["type"] == "boolean"]
        for flag in {"", *flags} - {"follow"} if defaults else ():
            target = path.format(path="a", id=stored["id"], name="mail")
            query = {flag: "true"} if flag else {}
            without = send(server, method, f"{target}?{urlencode(query)}")
            answer = send(server, method, f"{target}?{urlencode(defaults | query)}")
            if answer.status == 400 and without.status != 400:
                faults.append(f"a default of {method} {path} is refused: {answer.body}")
    expect_no_faults(faults)


class CheckedClient:
    """Sends requests, and compares each answer with the description of its operation."""

    def __init__(self, server, token):
        self.server, self.token = server, token
        self.operations = read_operations(server)
        self.succeeded = set()
        self.faults = []

    def find_operation(self, method, target):
        for key in self.operations:
            pattern = re.sub(r"\{\w+\}", "[^/]+", key[1].replace("{path}", ".+"))
            if key[0] == method and re.fullmatch(pattern, target.split("?")[0]):
                return key
        raise AssertionError(f"add an operation for {method} {target} to docs/openapi.yaml")

    def __call__(self, method, target, body=None, headers=None, status=200):
        headers = {"Authorization": f"Bearer {self.token}", **(headers or {})}
        answer = ask(self.server, method, target, body, headers, status)
        key = self.find_operation(method, target)
        if status < 400:
            self.succeeded.add(key)
        self.faults += self.compare(answer, self.operations[key]["responses"], " ".join(key))
        described = parameters_in("header", self.operations[key])
        for name in headers.keys() & {"Weir-Tag", "Weir-Last-Id", "If-Weir-Node"}:
            if name in described:
                self.faults += mismatches(headers[name], described[name], name)
            else:
                self.faults.append(f"add the header {name} to {method} {key[1]}")
        return answer

    @staticmethod
    def compare(answer, responses, where):
        response = responses.get(str(answer.status) if answer.status < 400 else "default")
        if response is None:
            yield f"add the response {answer.status} to {where}"
            return
        if not answer.body:
            return
        if answer.status >= 400:
            name = answer.json()["type"].removeprefix("urn:weir:")
            if not re.search(rf"\| [\d, ]*{answer.status}.*`{name}`", response["description"]):
                yield f"add {answer.status} {name} to the table of the response Problem"
        content = response.get("content", {})
        media_type = answer.headers["content-type"].split(";")[0]
        if media_type not in content and "*/*" not in content:
            yield f"add the media type {media_type} to the response {answer.status} of {where}"
        elif media_type.endswith("json"):
            is_lines = media_type.endswith("ndjson")
            for text in answer.body.splitlines() if is_lines else [answer.body]:
                schema = content[media_type].get("schema", {})
                yield from mismatches(json.loads(text), schema, f"{where}: answer")


def produce_and_read(call):
    first = call("POST", "/events/a?attr=k=v&ttl=1h", "text", status=201).json()
    call("POST", f"/events/a?parent={first['id']}&replicas=1&attr=k=%FF", b"\xff", status=201)
    call("POST", "/events/a?attr=twice=1&attr=twice=%FF", status=201)
    call("POST", "/events?namespace=relative", '{"data":{"n":1}}\n{}\n', LINES, 201)
    call("POST", "/events/a?split=lines", "1\n2\n", status=201)
    call("POST", "/events/a?split=array", "[]")
    for _ in range(2):
        call("POST", "/events/n?expect=none", "x", {"Idempotency-Key": "k"}, 201)
    call("POST", "/events/n?expect=none", "x", status=412)
    parts = '{"namespace":"/t","expect":0,"events":[{}]} {"namespace":"/u","events":[{}]}'
    for _ in range(2):
        call("POST", "/transactions", parts, {"Idempotency-Key": "k"}, 201)
    call("POST", "/transactions", parts, status=412)
    call("POST", "/transactions", '{"namespace":"/t","trim":{"keep":1}}')
    call("POST", "/events/asked?reply&timeout=1ms", "x", status=504)
    for path in ("/events", "/events/a"):
        call("HEAD", path)
        call("OPTIONS", path, headers={"WebHook-Request-Origin": "sender.example"})
        call("GET", path + "?cursors&data=json")
        call("GET", path, headers=DOCUMENT)
    call("GET", "/events/a?limit=1", headers={"Accept": "text/event-stream"})
    call("GET", "/events/n?backwards")
    call("GET", f"/event/{first['id']}")
    call("GET", f"/event/{first['id']}?raw")
    call("GET", "/events?nothing", status=400)
    return first


def repeat_produces(call):
    stored = call("POST", "/events/once", "x", {"Weir-Tag": f"{LANE}.1.1"}, 201)
    node = stored.headers["weir-node"]
    repeat = {"Weir-Tag": f"{LANE}.1.2", "If-Weir-Node": node}
    found = call("POST", f"/events/once?repeat=5.{node}", "x", repeat, 201).json()
    expect_equal((found["id"], found["repeated"], found["nodes"]), (stored.json()["id"], True, 1))
    call("POST", "/events/once", "x", {"If-Weir-Node": OTHER_NODE}, 421)
    call("POST", f"/events/once?repeat=5.{OTHER_NODE}", "x", {"Weir-Tag": f"{LANE}.3.4"}, 520)
    for is_repeat in (False, True):
        keyed = call("POST", "/events/once?local", "x", {"Idempotency-Key": "k"}, 201)
        expect_equal(keyed.json()["repeated"], is_repeat)
    last_id = {"Weir-Last-Id": stored.headers["weir-last-id"]}
    for path in ("/events/once", f"/event/{found['id']}", "/timers", "/namespaces/total"):
        call("GET", path, headers=last_id)


def use_timers(call):
    for _ in range(2):
        stored = call("POST", "/events/later?delay=1h&ttl=1h", "x", {"Idempotency-Key": "t"}, 201)
    timer = stored.json()["timer"]
    call("POST", "/events/later?at=@2000000000&attr=k=v", b"\xff" * 2000, status=201)
    call("GET", "/timers")
    call("GET", "/timers?limit=1")
    call("GET", f"/timers/{timer}")
    parts = [{"namespace": "/later", "cancel": timer}]
    parts += [{"namespace": "/later", "delay": "1h", "events": [{}]}]
    call("POST", "/transactions", json.dumps(parts), status=201)
    call("DELETE", f"/timers/{timer}")


def work(call):
    for status in (201, 200):
        call("PUT", "/subscriptions/s?namespace=/a&attr=k=v&not-before=2020-01-01", status=status)
    leased = call("POST", "/subscriptions/s/next?wait=20s").json()["events"]
    leases = json.dumps({"leases": [event["lease"] for event in leased]})
    call("GET", "/subscriptions/s")
    call("POST", "/subscriptions/s/return", leases)
    leased = call("POST", "/subscriptions/s/next?wait=20s").json()["events"]
    leases = json.dumps({"leases": [event["lease"] for event in leased]})
    for action in ("extend", "nack", "ack"):
        call("POST", f"/subscriptions/s/{action}", leases)
    call("POST", "/subscriptions/s/extend", leases, status=409)
    call("PUT", "/subscriptions/hopeless?namespace=/a", status=201)
    lease = call("POST", "/subscriptions/hopeless/next?wait=20s").json()["events"][0]["lease"]
    call("POST", f"/subscriptions/hopeless/park?lease={lease}&reason=unknown")
    call("POST", "/subscriptions/s/replay")
    call("POST", "/subscriptions/s/retry")
    call("POST", "/subscriptions/s/discard?id=1.1")
    call("POST", "/subscriptions/s/reset?from=end")
    call("PUT", "/subscriptions/tuned", status=201)
    call("PATCH", "/subscriptions/tuned?retry-delay=1s&paused=true&rate=5/m")
    call("PUT", "/subscriptions/binary?attr=k=%FF&attr-any=type=A", status=201)
    call("PUT", "/subscriptions/link.a", status=201)
    call("POST", "/followers/link.a/report", '{"reason":"cut off","ended":false}')
    call("GET", "/followers")
    call("POST", "/subscriptions/s/next")


def manage(call):
    call("POST", "/tokens/shop?produce=/a&consume=/a&trim=/a&expires=1d", status=201)
    call("PUT", "/tokens/shop/expiry?expires=2d")
    call("PUT", "/tokens/shop/connections?connections=9")
    call("GET", "/clients")
    call("GET", "/logins")
    call("GET", "/tokens")
    call("PUT", "/tokens/shop/rights?monitor")
    call("GET", "/tokens", headers=DOCUMENT)
    call("DELETE", "/tokens/shop")
    call("PUT", "/retention?pattern=/old/**&age=1d&dry-run")
    call("PUT", "/retention?pattern=/old/**&age=1d")
    call("DELETE", "/retention?pattern=/old/**")


def remove(call, first):
    call("DELETE", f"/event/{first['id']}?dry-run")
    removal = call("DELETE", "/events/a").json()["removal"]
    call("POST", f"/erasures/{removal}", status=204)
    call("DELETE", "/events?namespace=/n")
    call("GET", f"/events/a?from={first['cursor']}", status=410)
    for headers in ({}, DOCUMENT):
        call("GET", f"/events/a?from={first['cursor']}&on-gone=continue", headers=headers)
        call("GET", "/events/n?backwards&on-gone=continue", headers=headers)
    call("DELETE", "/subscriptions/s", status=204)


@test
def real_answers_match_their_descriptions(folder):
    server = Server(folder)
    call = CheckedClient(server, server.weir("access", "add", "a", "--admin", "-q").stdout.strip())
    server.weir("retention", "set", "/logs/**", "--age", "1d", "--yes")
    first = produce_and_read(call)
    repeat_produces(call)
    use_timers(call)
    work(call)
    manage(call)
    for path in ("/namespaces", "/subscriptions", "/retention"):
        wait_until(lambda path=path: call("GET", path).body, f"a row in {path}")
        call("GET", path, headers=DOCUMENT)
    for path in "status cluster metrics livez readyz openapi.json console/style.css".split():
        call("GET", "/" + path)
    call("GET", "/")
    call("GET", "/namespaces/total")
    remove(call, first)
    expect_no_faults(call.faults)
    expect_equal(set(call.operations) - call.succeeded, set(), "operations that this test lacks")


@test
def the_document_needs_no_token(folder):
    server = Server(folder)
    server.weir("access", "on")
    ask(server, "GET", "/status", status=401)
    expect_equal(ask(server, "GET", "/openapi.json").json()["openapi"], "3.1.0")


if __name__ == "__main__":
    main()
