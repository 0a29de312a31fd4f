#!/usr/bin/env python3
"""What a supervisor of services sees: starts that are ended, signs of life, the systemd units."""

import contextlib
import ctypes
import os
import signal
import socket
import subprocess
import sys

from harness.weir_test import ROOT, Process, Server, Skip, expect, expect_equal, main, test
from harness.weir_test import wait_until

PTRACE_DETACH = 17
PTRACE_SYSCALL = 24
PTRACE_SEIZE = 0x4206
PTRACE_INTERRUPT = 0x4207
PTRACE_GET_SYSCALL_INFO = 0x420E
PTRACE_O_TRACESYSGOOD = 1
WALL = 0x40000000
FDATASYNC = {"x86_64": 75, "aarch64": 83}.get(os.uname().machine)
LIBC = ctypes.CDLL(None, use_errno=True)


def trace(request, thread, size=0, data=None):
    if LIBC.ptrace(*map(ctypes.c_long, (request, thread)), ctypes.c_void_p(size), data) < 0:
        raise Skip(f"cannot hold a thread here: {os.strerror(ctypes.get_errno())}")


def wait_stopped(thread):
    wait_until(lambda: os.waitpid(thread, WALL | os.WNOHANG)[0], "a thread to stand still")


def threads_named(server, name):
    threads = f"/proc/{server.process.pid}/task"
    for thread in map(int, os.listdir(threads)):
        with contextlib.suppress(OSError), open(f"{threads}/{thread}/comm", "rb") as file:
            if file.read().decode().strip() == name:
                yield thread


@contextlib.contextmanager
def held(server, name):
    """The server's threads of this name stand still. Yields the first."""
    threads = list(threads_named(server, name))[:2]  # later ones have only inherited the name
    expect(threads, f"no thread {name}")
    with contextlib.ExitStack() as stack:
        for thread in threads:
            trace(PTRACE_SEIZE, thread, data=ctypes.c_void_p(PTRACE_O_TRACESYSGOOD))
            trace(PTRACE_INTERRUPT, thread)
            wait_stopped(thread)
            stack.callback(trace, PTRACE_DETACH, thread)
        yield threads[0]


def go_on_until_sync(thread):
    """The held thread goes on, and stands still again as it asks the disk to sync."""
    info = ctypes.create_string_buffer(88)
    number = None
    while number != FDATASYNC:
        trace(PTRACE_SYSCALL, thread)
        wait_stopped(thread)
        trace(PTRACE_GET_SYSCALL_INFO, thread, len(info), info)
        is_entry = info.raw[0] == 1
        number = int.from_bytes(info.raw[24:32], sys.byteorder) if is_entry else None


def open_to_write(fifo):
    """None while nobody reads it."""
    try:
        return os.open(fifo, os.O_WRONLY | os.O_NONBLOCK)
    except OSError:
        return None


def watched(folder):
    """A server as systemd starts it, and the socket on which it tells how it is."""
    path = os.path.join(folder, "notify")
    notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    notify.bind(path)
    notify.settimeout(10)
    return Server(folder, env={"NOTIFY_SOCKET": path, "WATCHDOG_USEC": "800000"}), notify


def next_sign_of_life(notify):
    while b"WATCHDOG=1" not in notify.recv(4096):
        pass


@test
def readiness_reaches_a_busy_systemd_and_the_watchdog_of_a_parent_is_ignored(folder: str) -> None:
    name = f"weir-test-{os.getpid()}"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind("\0" + name)
        notify.settimeout(60)
        # Only an error for a new sender shows that the receiver's queue is full.
        with contextlib.suppress(BlockingIOError):
            while True:
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
                    sender.sendto(b"other", socket.MSG_DONTWAIT, "\0" + name)
        watchdog = {"WATCHDOG_USEC": "800000", "WATCHDOG_PID": str(os.getpid())}
        Server(folder, env={"NOTIFY_SOCKET": "@" + name, **watchdog})
        while (message := notify.recv(4096)) == b"other":
            pass
        expect(message.startswith(b"READY=1\n"), "the first message", message)
        message = notify.recv(4096)
        expect(message.startswith(b"STATUS="), "the second message", message)


@test
def a_server_that_waits_for_its_disk_is_alive(folder):
    if FDATASYNC is None:
        raise Skip("the number of fdatasync is not known here")
    server, notify = watched(folder)
    next_sign_of_life(notify)
    with held(server, "weir-commit") as thread:
        large = os.urandom(30000).hex()  # a small event may be committed by its loop
        waiting = server.weir_start("produce", "-n", "/a", "-d", large)
        go_on_until_sync(thread)
        server.process.stderr.wait_line("a commit has been waiting for")
        for _ in range(5):
            next_sign_of_life(notify)
        expect(waiting.is_running(), "acknowledged without a commit")
    expect_equal(waiting.wait(), 0, "exit status of produce")
    notify.close()
    server.stop()


# A disk that stands still, for files with "stamp" in their names, while somebody has HELD_BY open.
SLOW_SYNC = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int fsync(int fd)
{
    char link[64];
    char path[4096] = "";
    int (*next)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "stamp") != NULL) {
        int holder = open(getenv("HELD_BY"), O_RDONLY);
        (void)!read(holder, link, 1); // until it is closed
        close(holder);
    }
    return next(fd);
}
"""


@test
def a_start_does_not_wait_for_its_stamp(folder):
    source, library = os.path.join(folder, "slow.c"), os.path.join(folder, "slow.so")
    with open(source, "w", encoding="ascii") as file:
        file.write(SLOW_SYNC)
    command = ["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"]
    subprocess.run(command, timeout=60, check=True)
    held_by = os.path.join(folder, "held-by")
    os.mkfifo(held_by)
    server = Server(folder, env={"LD_PRELOAD": library, "HELD_BY": held_by})
    end = wait_until(lambda: open_to_write(held_by), "the server to sync its stamp")
    server.produce("/a", "x")
    os.close(end)
    os.unlink(held_by)
    server.stop()


@test
def a_server_whose_loop_hangs_gives_no_sign_of_life(folder):
    server, notify = watched(folder)
    next_sign_of_life(notify)
    with held(server, "weir-io-00"):
        server.process.stderr.wait_line("an I/O loop has not responded")
        notify.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            while notify.recv(4096):
                pass
        notify.settimeout(1.5)  # more than systemd would wait
        try:
            text = notify.recv(4096)
            expect(b"WATCHDOG=1" not in text, "a sign of life", text)
        except socket.timeout:
            pass
    notify.settimeout(10)
    next_sign_of_life(notify)
    notify.close()
    server.stop()


@test
def a_start_that_waits_is_ended_by_a_signal(folder):
    server = Server(folder)
    server.stop()
    current = os.path.join(server.data, "log", "CURRENT")
    os.rename(current, current + ".kept")
    os.mkfifo(current)  # reading it takes for ever

    for number in (signal.SIGTERM, signal.SIGINT):
        process = Process(server.arguments())
        end = wait_until(lambda: open_to_write(current), "the server to read CURRENT")
        process.signal(number)
        expect_equal(process.wait(5), 0, "exit status")
        expect("stopped during startup" in process.stderr.text(), "it does not say so")
        os.close(end)
    os.rename(current + ".kept", current)
    server.start()
    server.stop()


@test
def systemd_starts_a_server_again_for_as_long_as_it_takes(_):
    for name in ("weir-server.service", "weir-server@.service"):
        with open(os.path.join(ROOT, "deploy", "systemd", name), encoding="utf-8") as file:
            lines = file.read().splitlines()
        for line in ("StartLimitIntervalSec=0", "RestartSec=5", "TimeoutStartSec=infinity"):
            expect(line in lines, f"{name} does not say {line}")


if __name__ == "__main__":
    main()
