"""Makes the requests of schemathesis get past the server's first check.

Many parameters exclude each other, and only a node can make cursors and leases. So nearly every
generated request would get 400, which proves nothing. A case that is about one parameter therefore
becomes the smallest working request plus that parameter.
"""

import itertools
import json
import os
import re
from typing import Any

import schemathesis
from schemathesis import Case, Response
from schemathesis.core import NOT_SET

NODE = json.loads(os.environ["TESTED_NODE"])
PATH_VALUES = {"path": "food/eggs", "id": NODE["id"], "name": "mail", "file": "style.css"}
CREATIONS = ("PUT /subscriptions/{name}", "POST /tokens/{name}")
NEEDED_PARAMETERS = {
    "(POST|DELETE) /events": {"namespace": "/other"},
    "POST .*/(ack|nack|extend|return)": {"lease": [NODE["lease"]]},
    "PATCH /subscriptions/.*": {"attempts": "3"},
    "PUT /retention": {"pattern": "/logs/**", "age": "1d", "done-by": ["mail"]},
    "POST /tokens/.*|PUT .*/rights": {"produce": ["/a"]},
    "PUT .*/expiry": {"expires": "1d"},
    "PUT .*/connections": {"connections": "9"},
}
# Refusals that depend on the rest of the request, on the node's state, or on values that it makes.
OTHER_RULES = (
    "but the cluster has 1 member",
    "send each of Producer-Id, Producer-Epoch and Producer-Seq",
    "both data and data_base64",
    "the body is not gzip",
    "missing namespace",
    "give it events, expect or trim",
    "ask for exactly one namespace",
    "the path names one already",
    "no lease is named",
    "is not the `lease` of an event",
    "the counter of an event id must be",
    "say where to start: from=",
    "the namespace is at version 0",
    "safe-points: read forwards, and accept application/x-ndjson",
    "local: it needs a key",
    "repeat: give it exactly if",
    "two rising numbers from 1",
)

serials = itertools.count()
was_valid: dict[str, bool] = {}  # for the id of each isolated case


@schemathesis.serializer("application/x-ndjson")
def one_line(_: object, value: Any) -> bytes:
    return value if isinstance(value, bytes) else json.dumps(value).encode() + b"\n"


def subject_of(case: Case) -> tuple[str | None, str | None]:
    """Returns the place and the name of the parameter that the case is about."""
    data = case.meta.phase.data
    place = data.parameter_location
    return (place.value if place else None), data.parameter


def isolate(case: Case) -> None:
    place, name = subject_of(case)
    case.query = {k: v for k, v in case.query.items() if place == "query" and k == name}
    for header in list(case.headers):
        if header not in (name, "Authorization"):
            del case.headers[header]
    if place != "body":
        case.body = NOT_SET
    if place != "body" and case.path == "/transactions":
        case.body, case.media_type = [{"namespace": "/t", "events": [{}]}], "application/json"


def shorten_waits(query: dict[str, Any]) -> None:
    for name in ("follow", "until-final"):
        if str(query.get(name)).lower() in ("", "1", "true"):
            del query[name]
    if "reply" in query:
        query["timeout"] = "1ms"
    if re.fullmatch(r"([0-9]+(ms|[smhdw]))+", str(query.get("wait"))):
        query["wait"] = "1ms"


@schemathesis.hook
def before_call(_: object, case: Case, kwargs: dict[str, Any]) -> None:
    if case.meta.phase.name.value == "coverage" and subject_of(case)[1]:
        was_valid[case.id] = case.meta.generation.mode.is_positive
        isolate(case)
    if subject_of(case)[0] != "path":
        case.path_parameters = {name: PATH_VALUES[name] for name in case.path_parameters}
        if case.path.startswith("/followers/"):
            case.path_parameters["name"] = "link.a"
        elif case.path.startswith("/erasures/"):
            case.path_parameters["id"] = NODE["removal"]
        elif case.operation.label in CREATIONS:
            case.path_parameters["name"] = f"new-{next(serials)}"
    for operations, needed in NEEDED_PARAMETERS.items():
        if re.fullmatch(operations, case.operation.label):
            case.query = needed | case.query
    if str(case.query.get("wait-for")).startswith("c"):
        case.query["wait-for"] = NODE["cursor"]
    if case.path.startswith("/erasures/") and subject_of(case)[0] == "path":
        case.query["timeout"] = "1ms"
    shorten_waits(case.query)


@schemathesis.check
def a_valid_value_is_accepted(_: object, response: Response, case: Case) -> None:
    if was_valid.get(case.id) and response.status_code == 400:
        is_explained = any(rule in response.text for rule in OTHER_RULES)
        assert is_explained, f"the schema of {subject_of(case)[1]} allows too much"


@schemathesis.check
def an_invalid_value_is_refused(_: object, response: Response, case: Case) -> None:
    if was_valid.get(case.id, True) or response.status_code >= 400:
        return
    name = subject_of(case)[1]
    is_ignored = name == "Content-Type" or case.path == "/readyz"
    # In a URL, a number is also a string and a list of one. In a body, null counts as absent.
    is_converted = case.meta.phase.data.scenario.value == "incorrect_type"
    assert is_ignored or is_converted, f"the schema of {name} allows too little"
