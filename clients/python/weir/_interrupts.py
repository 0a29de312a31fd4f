"""Tells whether a worker leaves its loop because it was told to stop, or because its job failed.

A generator is not told which exception has ended the `for` loop over it. It sees the exception only
if it is closed by a `with` statement. So for a bare loop, the blocking client watches the signal
handlers, and the asyncio client looks at the loop's task.
"""

import asyncio
import contextlib
import signal
import sys
from collections.abc import Callable
from types import FrameType

OwnHandler = Callable[[int, FrameType | None], object]

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)
INTERRUPTS = (KeyboardInterrupt, SystemExit, asyncio.CancelledError)


def is_handling_interrupt() -> bool:
    return isinstance(sys.exception(), INTERRUPTS)


class _Handler:
    """Runs the program's own handler, and notes if that raises an interrupt."""

    def __init__(self, watch: "SignalWatch", own: OwnHandler) -> None:
        self.watch = watch
        self.own = own

    def __call__(self, number: int, frame: FrameType | None) -> None:
        try:
            self.own(number, frame)
        except INTERRUPTS:
            self.watch.has_interrupted = True
            raise


class SignalWatch:
    """Watches the handlers until `close`. Python runs them only in the main thread."""

    def __init__(self) -> None:
        self.has_interrupted = False
        self.is_closed = False
        with contextlib.suppress(ValueError):  # in another thread
            for number in STOP_SIGNALS:
                if callable(own := signal.getsignal(number)):
                    signal.signal(number, _Handler(self, own))

    def close(self) -> None:
        """A handler that was installed meanwhile stays, and loops may end in any order."""
        self.is_closed = True
        with contextlib.suppress(ValueError):
            for number in STOP_SIGNALS:
                while isinstance(top := signal.getsignal(number), _Handler) and top.watch.is_closed:
                    signal.signal(number, top.own)
