"""Repeats a plain produce whose answer is lost, so that it is stored once.

Each attempt has a tag: a lane, which only one produce uses at a time, and two numbers that rise in
that lane. A repeat also names the nodes that may have an earlier attempt, and its node asks them.

Two produces with one tag would count as one. So a lane is not used again after a failure, a fork or
a pause, in which the process may have been copied.
"""

import contextlib
import dataclasses
import os
import time
from collections.abc import Callable
from typing import Any

from ._cluster import AttemptError, Attempts, unknown_outcome
from ._errors import WeirError, error_of_answer
from ._http import Exchange, Node, Request

REPEAT_SECONDS = 10.0
REPEAT_SILENCE_SECONDS_MIN = 1.0
LANE_IDLE_SECONDS_MAX = 10.0
EARLIER_NODES_MAX = 4
BALANCER_CHANGES = 2  # after that many changes of its node, an address counts as a balancer
LASTING_STATUSES = (400, 401, 403, 413, 501)


class TaggedAttempts(Attempts):
    """The attempts at a produce that needs no leader."""

    on_doubt: Callable[[], None] | None = None  # called before the first repeat

    _lane = ""
    _first = _number = 0
    _first_sent = 0.0, 0.0  # by both clocks, because one stands still in a suspended machine
    _is_tagged = False  # the current attempt
    _expected: str | None = None  # the node that the current attempt names
    _earlier: tuple[str | None, ...] = ()  # the nodes of the attempts in doubt; None is any node
    _doubt_url = ""  # of the first attempt in doubt

    async def store(self, request: Request, key: str | None = None) -> tuple[int, Any]:
        """Returns status and JSON."""
        try:
            exchange, answer = await self._send(request)
        except WeirError as error:
            if not self._earlier:
                raise
            raise unknown_outcome(error, key, local_url=self._doubt_url) from error
        if self._lane:
            self._cluster.idle_lanes.append((self._lane, self._number, time.time(), os.getpid()))
        return exchange.status, answer

    def _take_lane(self) -> tuple[str, int]:
        with contextlib.suppress(IndexError):
            while True:
                lane, number, since, process = self._cluster.idle_lanes.pop()
                if process == os.getpid() and 0 <= time.time() - since < LANE_IDLE_SECONDS_MAX:
                    return lane, number
        return os.urandom(16).hex(), 0

    def _choose(self) -> Node:
        return self._repeat_at or super()._choose()

    def _leave(self, node: Node, error: Exception) -> None:
        """Repeats take their own turns, or they would lead other calls back to the failed node."""
        if not self._repeat_at:
            super()._leave(node, error)
        if self._earlier:
            # The first one stays unless the node is silent, because it needs no other node there.
            stays = not self._repeat_at and not isinstance(error, TimeoutError)
            self._repeat_at = node if stays else self._cluster.after(node)

    async def _prepare_node(self, node: Node) -> None:
        if self._earlier:
            share = self._left() / len(self._cluster.nodes)  # silent nodes must not use it all
            self.silence = min(self.silence, max(share, REPEAT_SILENCE_SECONDS_MIN))
        if node.uuid is None or (self._earlier and not node.uuid):
            await self._ask_uuid(node)
        self._is_tagged = bool(node.uuid)
        if self._earlier and not self._is_tagged:
            raise AttemptError(node, WeirError("this node is too old to settle a repeat"), False)

    async def _ask_uuid(self, node: Node) -> None:
        """This path needs no token, so its answer must not choose the client's cluster."""
        self._begin_silence(node)
        exchange = Exchange(node, await self._connect(node), self.silence)
        try:
            await exchange.start(Request("GET", "/livez"))
            body = await exchange.read_all()
        except OSError as error:
            raise AttemptError(node, error, False) from None
        finally:
            exchange.close()
        if node.uuid:
            return
        if exchange.status == 429:
            raise self._throttled(exchange)
        if exchange.status >= 500 and exchange.status not in LASTING_STATUSES:
            raise AttemptError(node, error_of_answer(exchange.status, body), False)
        node.uuid = ""  # also if a proxy does not pass this path on; a later answer may tell

    def _answer_seconds(self, once: bool) -> float:
        if not self._is_tagged or self._earlier:
            return super()._answer_seconds(once=not self._is_tagged)
        # A node that is merely slow gets all the time that the repeats do not need.
        return max(self._wait + self.silence, self._left() - REPEAT_SECONDS)

    def _outgoing(self, node: Node, request: Request) -> Request:
        self._expected = None
        if not self._is_tagged:
            return request
        if not self._lane:
            self._lane, self._number = self._take_lane()
        self._number += 1
        now, query = (time.monotonic(), time.time()), request.query
        if self._earlier:
            age = max(now[0] - self._first_sent[0], now[1] - self._first_sent[1])
            is_known = None not in self._earlier and len(self._earlier) <= EARLIER_NODES_MAX
            parts = (int(age * 1000), *(self._earlier if is_known else ()))
            query = {**query, "repeat": ".".join(map(str, parts))}
        else:
            self._first, self._first_sent = self._number, now
        headers = {**request.headers, "Weir-Tag": f"{self._lane}.{self._first}.{self._number}"}
        if node.uuid and node.changes < BALANCER_CHANGES:
            headers["If-Weir-Node"] = self._expected = node.uuid
        return dataclasses.replace(request, query=query, headers=headers)

    def _failure_of(self, exchange: Exchange, error: WeirError) -> Exception:
        node, is_other = exchange.node, error.type == "wrong_node"
        if self._expected and (is_other or error.type == "not_implemented"):
            if node.uuid == self._expected:  # otherwise a concurrent call has noted the change
                node.changes += 1 if is_other and exchange.node_uuid else BALANCER_CHANGES
                node.uuid = exchange.node_uuid or node.uuid
            return AttemptError(node, None, False)
        failure = super()._failure_of(exchange, error)
        if failure is error and self._earlier and error.status not in LASTING_STATUSES:
            return AttemptError(node, error, False)
        return failure

    def _note_doubt(self, node: Node, error: Exception, once: bool) -> None:
        if not self._earlier:
            self._doubt_url = node.url
            self._deadline = min(self._deadline, time.monotonic() + REPEAT_SECONDS)
            self._is_optional = self._outwaits_429 = False
            if self.on_doubt:
                self.on_doubt()
        if self._expected not in self._earlier:
            self._earlier += (self._expected,)
        if isinstance(error, WeirError) and error.type == "unsettled":
            raise error
        super()._note_doubt(node, error, once=not self._is_tagged)
