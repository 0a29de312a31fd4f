"""Requests about subscriptions over HTTP. Workers use the subscription "s"."""

import json

from harness.http_requests import ask, post


def create(server, name, status=201, headers=None, **options):
    return ask(server, "PUT", f"/subscriptions/{name}", json.dumps(options), headers, status).json()


def show(server, name="s"):
    return ask(server, "GET", f"/subscriptions/{name}").json()


def take(server, query="", headers=None):
    return post(server, f"/subscriptions/s/next?{query}", b"", headers, 200).json()["events"]


def settle(server, action, events, status=200, **options):
    body = json.dumps({"leases": [event["lease"] for event in events], **options})
    return post(server, f"/subscriptions/s/{action}", body, status=status).json()


def data_of(events):
    return [event["data"] for event in events]
