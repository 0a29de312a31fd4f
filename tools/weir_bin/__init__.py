"""The programs weir and weir-server. weir-client looks for bin/weir-server beside this file."""

import os
import signal
import sys


def _run(name: str) -> None:
    # Python ignores these signals, and the program and its children would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    path = os.path.join(os.path.dirname(__file__), "bin", name)
    try:
        os.execv(path, [path, *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"{name}: cannot run {path}: {error.strerror}; install its wheel again")


def weir() -> None:
    _run("weir")


def weir_server() -> None:
    _run("weir-server")
