"""The frame of commands that inject faults for a long time, outside the test suite."""

import os
import shutil
import signal
import sys
import tempfile
import traceback
from collections.abc import Callable

from harness.weir_test import Failure, processes


def say(text: str) -> None:
    print(text, flush=True)


def dump(folder: str) -> None:
    """Saves the standard error of every process."""
    with open(os.path.join(folder, "said"), "w", encoding="utf-8") as said:
        for process in processes:
            said.write(f"--- {process.pid} {' '.join(process.arguments)}\n")
            said.write(process.stderr.text() + "\n")


def long_run(name: str, seed: int, run: Callable[[str], None]) -> int:
    """Calls `run` with a new folder, which stays if the run fails. Returns the exit status."""
    folder = tempfile.mkdtemp(prefix=f"weir-{name}-")
    say(f"seed {seed}, folder {folder}")
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(1))  # all processes end with it
    try:
        run(folder)
    except Exception as failure:  # pylint: disable=broad-except
        dump(folder)
        text = str(failure) if isinstance(failure, Failure) else traceback.format_exc()
        say(f"seed {seed}: {text}\nthe folder stays: {folder}")
        return 1
    finally:
        for process in processes:
            process.kill()
    shutil.rmtree(folder, ignore_errors=True)
    say("all good")
    return 0
