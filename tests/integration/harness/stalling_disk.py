"""A disk whose syncs hang for as long as a test wants."""

import os
import socket
import subprocess

from harness.weir_test import SLOWNESS

# Syncs return at once, so that loops commit on any machine. But if the socket $GATE exists, the
# next sync in a thread named $THREAD connects to it, and hangs until the test closes that
# connection.
STALLING_SYNC = r"""
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

int fdatasync(int fd)
{
    char name[16] = "";
    struct sockaddr_un gate = {.sun_family = AF_UNIX};
    prctl(PR_GET_NAME, name);
    if (strstr(name, getenv("THREAD"))) {
        strncpy(gate.sun_path, getenv("GATE"), sizeof gate.sun_path - 1);
        int waiting = socket(AF_UNIX, SOCK_STREAM, 0);
        if (connect(waiting, (struct sockaddr *)&gate, sizeof gate) == 0) {
            read(waiting, name, 1);
        }
        close(waiting);
    }
    return 0;
}
"""
COUNT = 2000


def stalling_disk(folder, thread="weir-io"):
    """The environment of a node with such a disk."""
    library = os.path.join(folder, "stall.so")
    command = ["cc", "-shared", "-fPIC", "-w", "-xc", "-", "-o", library]
    subprocess.run(command, input=STALLING_SYNC, text=True, timeout=60, check=True)
    # A node whose disk fails exits without waiting for its threads.
    sanitizer = os.environ.get("TSAN_OPTIONS", "") + ":report_thread_leaks=0"
    gate = os.path.join(folder, "gate")
    return {"LD_PRELOAD": library, "GATE": gate, "THREAD": thread, "TSAN_OPTIONS": sanitizer}


def stall(node, namespace):
    """Returns a producer that waits for the disk, and the socket whose closing ends the stall."""
    with socket.socket(socket.AF_UNIX) as gate:
        gate.bind(node.env["GATE"])
        gate.listen()
        gate.settimeout(30 * SLOWNESS)
        options = ("-n", namespace, "--lines", "-", "--in-flight", "1")
        producer = node.weir_start("produce", *options, stdin=subprocess.PIPE)
        producer.popen.stdin.write("".join(f"{i}\n" for i in range(COUNT)).encode())
        producer.popen.stdin.close()
        held, _ = gate.accept()
    os.unlink(node.env["GATE"])
    return producer, held
