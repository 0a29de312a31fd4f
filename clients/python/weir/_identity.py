"""Keeps a client in its own cluster, also if another cluster takes over one of its addresses.

A node names its cluster in each answer, and refuses a request that names another.

Each write also names the client's last id in that cluster, so that any node keeps their order.
So does each read of events, namespaces or timers, so that any node shows these writes.
"""

import threading
import uuid

from ._http import Exchange, Request


class WrongCluster(ConnectionError):
    """The node belongs to another cluster."""


def _is_read(request: Request) -> bool:
    return request.method == "GET" and request.path.startswith(("/event", "/namespaces", "/timer"))


class Identity:
    """The uuid of a client's cluster, once it is known."""

    def __init__(self, given: str | None) -> None:
        try:
            self._uuid = None if given is None else str(uuid.UUID(str(given)))
        except ValueError:
            raise ValueError("cluster is the uuid of a cluster, which weir status shows") from None
        self._last_id = ""
        self._last_id_lock = threading.RLock()  # a signal handler may write too

    def named(self, request: Request) -> Request:
        """Returns the request with the headers, once the cluster is known."""
        if not self._uuid:
            return request
        headers = {**request.headers, "If-Weir-Cluster": self._uuid}
        if self._last_id and (request.method == "POST" or _is_read(request)):
            headers["Weir-Last-Id"] = self._last_id
        return request.with_headers(headers)

    def note_answer(self, exchange: Exchange) -> None:
        """Learns the cluster from the head of an answer. Raises WrongCluster if it differs."""
        if exchange.cluster is None:
            return
        # The caller reports the node's own refusal. A refused token may mean a foreign node.
        if exchange.cluster != "none" and exchange.status not in (401, 403, 421):
            self._adopt(exchange.cluster)
        with self._last_id_lock:  # concurrent or repeated writes may name older events
            if exchange.last_id > self._last_id:
                self._last_id = exchange.last_id

    def _adopt(self, found: str) -> None:
        self._uuid = self._uuid or found
        if found != self._uuid:
            raise WrongCluster(
                f"this node belongs to cluster {found}, not to {self._uuid}; check the addresses"
            )
