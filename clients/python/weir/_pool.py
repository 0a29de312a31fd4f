"""Limits the requests that are under way at one node."""

import contextlib
import os
from collections.abc import Iterator

from ._runtime import Runtime, Waker


class Ticket:
    def __init__(self, waker: Waker) -> None:
        self.waker = waker
        self.process = os.getpid()
        self.is_waiting = False

    def is_abandoned(self) -> bool:
        """Whether its owner never runs again: after a fork, or in a closed event loop."""
        return self.process != os.getpid() or self.waker.is_dead()


class Pool:
    """A queue of tickets, of which the first `size` have a place.

    Places are never handed over, so a cancellation cannot lose one. Each step is a single operation
    on the list, so threads, event loops and signal handlers share it without a lock.
    """

    def __init__(self, runtime: Runtime, size: int) -> None:
        assert size > 0
        self.size = size
        self._runtime = runtime
        self._tickets: list[Ticket] = []

    @contextlib.contextmanager
    def queue(self) -> Iterator[Ticket]:
        ticket = Ticket(self._runtime.waker())
        try:
            self._tickets.append(ticket)
            yield ticket
        finally:
            self._remove(ticket)

    async def wait(self, ticket: Ticket, seconds: float) -> bool:
        """Returns whether the ticket has got a place within that time."""
        ticket.is_waiting = True
        if not self._has_place(ticket):
            while abandoned := list(filter(Ticket.is_abandoned, self._tickets[: self.size])):
                for each in abandoned:
                    self._remove(each)
            await ticket.waker.wait(seconds)
        ticket.is_waiting = False
        return self._has_place(ticket)

    def _has_place(self, ticket: Ticket) -> bool:
        return ticket in self._tickets[: self.size]

    def _remove(self, ticket: Ticket) -> None:
        with contextlib.suppress(ValueError):
            self._tickets.remove(ticket)
        for each in self._tickets[: self.size]:
            if each.is_waiting:
                each.is_waiting = False
                each.waker.wake()
