"""The exceptions of the package, and their mapping from HTTP answers.

No other module looks into the text of a node's error.
"""

import json
import re
from typing import Any

from ._events import Event, Produced, name_of


class WeirError(Exception):
    """The base class. `status` and `type` are those of the node's answer, if there was one.

    `detail_code` tells apart some cases of one type, such as "unknown_token".
    If one part of a transaction is at fault, `part` is its index, from 0. A conflict also has its
    `namespace`.
    """

    detail_code: str | None = None
    part: int | None = None
    namespace: str | None = None

    def __init__(self, detail: str, status: int | None = None, type: str | None = None) -> None:
        super().__init__(detail)
        self.detail = detail
        self.status = status
        self.type = type


class BadRequest(WeirError):
    """The request is invalid or too large. Nothing was stored.

    If a read began ahead of the backup that was restored, it can go on from `restored_cursor`.
    """

    restored_cursor: str | None = None


class Denied(WeirError):
    """The token is missing, invalid, or lacks a right."""


class NotFound(WeirError):
    """The event, timer, subscription or blob does not exist."""


class Gone(WeirError):
    """Events were removed before they were read. Pass `on_gone` to read on without them.

    With `maybe`, the node cannot tell whether this reader has lost an event. After a read by
    number, the gap begins at `first_number`, and `first_remaining_number` is the first number after
    it. Numbers before the gap may remain too.
    """

    maybe: bool = False
    first_number: int | None = None
    first_remaining_number: int | None = None


class Conflict(WeirError):
    """The request contradicts the state of a namespace or subscription."""


class VersionConflict(Conflict):
    """The namespace is at `version`, not at the expected version. Nothing was stored."""

    version: int
    expectation: str


class LeaseLost(Conflict):
    """The lease has ended, so the job is delivered again or another worker has it."""

    leases: list[str]


class Unavailable(WeirError):
    """No node has served the request in time. A produce has stored nothing."""


class UnknownOutcome(WeirError):
    """The events or the change may be stored. If `key` is set, produce again with it."""

    key: str | None = None


class NotReplicated(WeirError):
    """The events are stored as `produced` says, but on fewer nodes than requested so far."""

    produced: Produced


class NoReply(WeirError):
    """The request is stored as `produced` says, but no reply has arrived in time."""

    produced: Produced


class ErrorReply(WeirError):
    """The worker has answered with a failure: the event `reply`, whose data is `data`."""

    reply: Event
    data: bytes


class Park(Exception):
    """If the handler of `handle` raises it, the job is parked at once, with its message."""


class BadBlob(WeirError):
    """The blob is incomplete or damaged, or its file has changed during the upload."""


_CLASSES: dict[int, type[WeirError]] = {
    400: BadRequest,
    401: Denied,
    403: Denied,
    404: NotFound,
    409: Conflict,
    410: Gone,
    413: BadRequest,
    431: BadRequest,
}


def _gone_at_node(problem: dict[str, Any]) -> Gone:
    """Converts a problem document, or the error mark of a stream."""
    return _gone({**problem, "detail": f"{problem['detail']}. In Python, pass on_gone to go on"})


def _gone(problem: dict[str, Any]) -> Gone:
    gone = Gone(problem["detail"], 410, "gone")
    gone.maybe = problem.get("maybe", False)
    gone.detail_code = "maybe_gone" if gone.maybe else None
    gone.first_number = problem.get("first_number")
    gone.first_remaining_number = problem.get("first_remaining_number")
    return gone


def plain_in_history(namespace: str) -> Conflict:
    return Conflict(
        f"{namespace} has plain events, which the state would lack: produce them again with an "
        "expect and a new key, and remove them with `weir rm ID`, or pass skip_plain=True. If it "
        "has only plain events, produce them to a new namespace"
    )


def gone_in_update(namespace: str, cause: Gone, has_history: bool) -> Gone:
    """Rewrites the node's advice, which names the parameters of HTTP, for `update`."""
    first, number = cause.first_number, cause.first_remaining_number
    detail = (
        f"events of {namespace} {'may be' if cause.maybe else 'are'} gone, so its history is "
        "incomplete: pass on_gone to decide on the remaining events"
    )
    if number is not None and has_history:
        detail += f". Earlier numbers remain, and {number} is the first number after the gap"
    elif number is not None:
        detail += f", or from_number={number}, the first remaining number"
    numbers = {"first_number": first, "first_remaining_number": number}
    return _gone({"detail": detail, "maybe": cause.maybe, **numbers})


def gone_in_aggregate(namespace: str, cause: Gone) -> Gone:
    first = cause.first_number
    detail = (
        f"events of {namespace} {'may be' if cause.maybe else 'are'} gone"
        f"{f', with a gap at number {first}' if first else ''}, so its state cannot be loaded, "
        "although snapshots may still hold the removed data: go on in a new namespace, and keep "
        "removals and times to live away from it"
    )
    numbers = {"first_number": first, "first_remaining_number": cause.first_remaining_number}
    return _gone({"detail": detail, "maybe": cause.maybe, **numbers})


def gone_in_processor(cause: Gone) -> Gone:
    detail = (
        f"events that the processor has not read {'may be' if cause.maybe else 'are'} gone: pass "
        f"on_gone to go on without them. The node says: {cause.detail.partition(': ')[0]}"
    )
    if doubt := re.search(r"\. Likely cause: [^.]*", cause.detail):
        detail += doubt[0]
    return _gone({"detail": detail, "maybe": cause.maybe})


def error_of_mark(mark: dict[str, Any]) -> WeirError:
    """Converts the error mark of a stream."""
    kind = mark["type"].removeprefix("urn:weir:")
    error = _gone_at_node(mark) if kind == "gone" else WeirError(mark["detail"], None, kind)
    error.detail_code = mark.get("detail_code")
    return error


def error_of_answer(status: int, body: bytes) -> WeirError:
    """Converts an error answer, which may also be the page of a proxy."""
    try:
        problem: dict[str, Any] = json.loads(body)
        detail, kind = problem["detail"], problem["type"].removeprefix("urn:weir:")
    except (ValueError, KeyError, TypeError, AttributeError):
        return WeirError(f"HTTP status {status}, and not from weir: {body[:200]!r}", status)
    error = _error_of_problem(problem, detail, status, kind)
    error.detail_code = problem.get("detail_code")
    error.part = problem.get("part")
    if problem.get("namespace"):
        error.namespace = name_of(problem["namespace"])
    return error


def _error_of_problem(problem: dict[str, Any], detail: str, status: int, kind: str) -> WeirError:
    if status == 404 and str(detail).startswith("there is nothing at this path"):
        # This is not a missing event or subscription, but the node has no detail code to say so.
        cause = "this node is too old for this call (unknown path)"
        remedy = "upgrade weir on all nodes, or check the URL"
        return WeirError(f"{cause}: {remedy}", status, "needs_upgrade")
    if kind == "version_conflict":
        conflict = VersionConflict(detail, status, kind)
        conflict.version, conflict.expectation = problem["version"], problem["expectation"]
        return conflict
    if kind == "gone":
        return _gone_at_node(problem)
    if kind == "other_cluster":
        refusal = BadRequest(detail, status, kind)
        refusal.restored_cursor = problem.get("restored_cursor")
        return refusal
    if kind == "lease_lost":
        lost = LeaseLost(problem["failed"][0]["detail"], status, kind)
        lost.leases = [failure["lease"] for failure in problem["failed"]]
        return lost
    return _CLASSES.get(status, WeirError)(detail, status, kind)
