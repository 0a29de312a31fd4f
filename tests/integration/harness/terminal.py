"""Answers the questions that `weir` asks on a terminal."""

import os
import pty

from harness.weir_test import CLI, Process


def answer_on_terminal(env, answer, arguments, program=CLI):
    """Runs weir on a terminal and types the answer. Returns the exit status and the question."""
    ours, theirs = pty.openpty()
    try:
        process = Process(
            ["sh", "-c", 'exec "$@" 2>&0', "sh", program, *arguments], env=env, stdin=theirs
        )
        os.close(theirs)
        said = b""
        while b"[y/N]" not in said:
            said += os.read(ours, 4096)
        os.write(ours, answer)
        return process.wait(), said.decode()
    finally:
        os.close(ours)
