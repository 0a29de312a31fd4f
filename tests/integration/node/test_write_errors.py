#!/usr/bin/env python3
"""A write that does not reach the disk, or its reader, is never reported as a success."""

import json
import os
import random
import shutil
import subprocess

from harness.backups import without_points
from harness.weir_test import (
    CLI,
    ENVIRONMENT,
    SERVER,
    Server,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
)

FAILED = 1

# FAIL="CALL ERRNO END": the first such call fails for a file whose path ends with END; the later
# ones succeed, as on Linux. END "/" stands for every call on a directory. FAIL="disk 0 END": the
# disk lacks a byte of that file, which shows once the file's pages are dropped from the cache.
# A negative error number ends the process at that call, without any cleaning up.
FAILING_CALLS = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char path[4096];

static int fails(const char *call, int fd)
{
    static int has_failed;
    char name[32], end[64], link[64];
    struct stat file;
    int error;
    if (sscanf(getenv("FAIL"), "%31s %d %63s", name, &error, end) != 3 || strcmp(name, call)) {
        return 0;
    }
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (length < (ssize_t)strlen(end) || fstat(fd, &file) < 0) {
        return 0;
    }
    path[length] = 0;
    if (error < 0 && strcmp(path + length - strlen(end), end) == 0) {
        _exit(1);
    }
    errno = error;
    if (strcmp(end, "/") == 0) {
        return S_ISDIR(file.st_mode);
    }
    return strcmp(path + length - strlen(end), end) == 0 && !has_failed++;
}

#define NEXT(name) ((int (*)())dlsym(RTLD_NEXT, name))

int fsync(int fd) { return fails("sync", fd) ? -1 : NEXT("fsync")(fd); }
int fdatasync(int fd) { return fails("sync", fd) ? -1 : NEXT("fdatasync")(fd); }
int close(int fd) { return fails("close", fd) ? -1 : NEXT("close")(fd); }
int flock(int fd, int how) { return fails("flock", fd) ? -1 : NEXT("flock")(fd, how); }

int sync_file_range(int fd, off64_t at, off64_t length, unsigned flags)
{
    return fails("range", fd) ? -1 : NEXT("sync_file_range")(fd, at, length, flags);
}

int posix_fadvise64(int fd, off64_t at, off64_t length, int advice)
{
    char byte;
    if (advice == POSIX_FADV_DONTNEED && fails("disk", fd)) {
        int file = open(path, O_RDWR);
        pread(file, &byte, 1, 90);
        byte ^= 1;
        pwrite(file, &byte, 1, 90);
    }
    return 0;
}

int posix_fadvise(int fd, off_t at, off_t length, int advice)
{
    return posix_fadvise64(fd, at, length, advice);
}
"""
EIO, EINVAL, EROFS, ENOLCK, ENOSYS = 5, 22, 30, 37, 38


def failing_calls(folder):
    """Returns a function that gives the environment in which a call fails."""
    library = os.path.join(folder, "failing.so")
    command = ["cc", "-w", "-shared", "-fPIC", "-o", library, "-x", "c", "-", "-ldl"]
    subprocess.run(command, input=FAILING_CALLS, text=True, timeout=60, check=True)
    return lambda call, error, end: {"LD_PRELOAD": library, "FAIL": f"{call} {error} {end}"}


def filled_server(folder):
    """Has enough events that a backup starts writing to the disk before its end."""
    server = Server(folder)
    text = random.Random(1).randbytes(2 << 20).hex()
    server.produce_lines("/a", [text[at : at + 1024] for at in range(0, len(text), 1024)])
    return server


def expect_whole(server, path):
    result = run_weir("backup", "--verify", path, "--output", "json")
    expect_equal(json.loads(result.stdout)["events"], server.status()["events"], "events")


@test
def a_backup_fails_with_its_disk_and_keeps_no_unsynced_file(folder):
    failing, server = failing_calls(folder), filled_server(folder)
    for call in ("range", "sync", "close"):
        path = without_points(folder, call)
        result = server.weir("backup", path, env=failing(call, EIO, ".chunks"), status=FAILED)
        expect("Input/output error" in result.stderr, "the cause is not named", result)
        expect("000001.chunks" not in os.listdir(path), f"the file is kept after {call}")
        server.weir("backup", path)
        expect_whole(server, path)


@test
def a_list_that_is_not_written_fails_the_run_and_spares_the_old_backup(folder):
    failing, server, path = failing_calls(folder), Server(folder), without_points(folder, "backup")
    server.weir("backup", path)
    for call, end in (("sync", ".tmp"), ("close", ".tmp"), ("sync", "/")):
        server.produce("/a", "x")
        server.weir("backup", path, env=failing(call, EIO, end), status=FAILED)
        run_weir("backup", "--verify", path)
    server.weir("backup", path)
    expect_whole(server, path)


@test
def verifying_reads_the_disk(folder):
    failing, server, path = failing_calls(folder), Server(folder), without_points(folder, "backup")
    server.produce("/a", "x" * 200)
    server.weir("backup", path)
    run_weir("backup", "--verify", path, env=failing("sync", EROFS, ".chunks"))
    run_weir("backup", "--verify", path, env=failing("sync", EIO, ".chunks"), status=FAILED)
    result = run_weir("backup", "--verify", path, env=failing("disk", 0, ".chunks"), status=FAILED)
    expect("is damaged at byte" in result.stderr, "another reason", result)


@test
def a_file_of_an_interrupted_run_is_read_from_the_disk(folder):
    failing, server = failing_calls(folder), Server(folder)
    server.produce("/a", "x" * 200)
    whole = without_points(folder, "whole")
    events = json.loads(server.weir("backup", whole, "--output", "json").stdout)["new_events"]
    for call, error, status in (("disk", 0, 0), ("sync", EIO, FAILED)):
        path = without_points(folder, call)
        server.weir("backup", path, env=failing("sync", -1, ".chunks"), status=FAILED)
        shutil.copy(os.path.join(whole, "000001.chunks"), path)
        arguments = ("backup", path, "--output", "json")
        result = server.weir(*arguments, env=failing(call, error, ".chunks"), status=status)
        result = server.weir(*arguments) if status else result
        expect_equal(json.loads(result.stdout)["new_events"], events, f"events after {call}")
        expect_whole(server, path)


@test
def a_share_without_some_syncs_takes_backups_and_exports(folder):
    failing, server = failing_calls(folder), filled_server(folder)
    for call, error, end in (("sync", EINVAL, "/"), ("range", ENOSYS, ".chunks")):
        for path in (os.path.join(folder, call), without_points(folder, f"old-{call}")):
            server.weir("backup", path, env=failing(call, error, end))
            expect_whole(server, path)
    server.weir("export", os.path.join(folder, "export"), env=failing("sync", EINVAL, "/"))


@test
def an_export_names_a_missing_lock_service(folder):
    failing, server, path = failing_calls(folder), Server(folder), os.path.join(folder, "e.json")
    result = server.weir("export", path, env=failing("flock", ENOLCK, ".json"), status=FAILED)
    expect("No locks available" in result.stderr, "another cause is named", result)


@test
def an_export_does_not_continue_after_lines_that_were_not_synced(folder):
    failing, server, path = failing_calls(folder), Server(folder), os.path.join(folder, "e.json")
    server.produce("/a", "1", "2")
    server.weir("export", path, env=failing("sync", EIO, ".json"), status=FAILED)
    result = server.weir("export", path)
    expect("2 events exported" in result.stderr, "the events are not written again", result)
    size = os.path.getsize(path)
    server.weir("export", path, env=failing("sync", EIO, ".json"), status=FAILED)
    expect_equal(os.path.getsize(path), size, "size of the earlier export")


@test
def a_cursor_file_that_is_not_synced_fails_the_consumer(folder):
    failing, server = failing_calls(folder), Server(folder)
    server.produce("/a", "x")
    for call, error, status in (("sync", EIO, FAILED), ("close", EIO, FAILED), ("sync", EINVAL, 0)):
        path = os.path.join(folder, f"{call}{error}.cursor")
        env = failing(call, error, ".cursor")
        server.weir("consume", "--cursor-file", path, env=env, status=status)


def run_into(output, server, *command):
    return subprocess.run(
        command, env={**ENVIRONMENT, **server.client_env()}, stdin=subprocess.DEVNULL,
        stdout=output, stderr=subprocess.PIPE, text=True, timeout=60, check=False,
    )  # fmt: skip


@test
def an_export_or_a_token_that_nobody_reads_is_a_failure(folder):
    server = Server(folder)
    server.produce("/a", "x")
    reader, writer = os.pipe()
    os.close(reader)
    for words, said in (("export -", "has gone"), ("access add a --admin", "access remove a")):
        ended = run_into(writer, server, CLI, *words.split())
        expect(ended.returncode == FAILED and said in ended.stderr, f"weir {words}", ended)
    os.close(writer)


@test
def an_export_whose_reader_leaves_early_is_a_failure(folder):
    server = filled_server(folder)
    line = f'"{CLI}" export - | head -n 2; exit "${{PIPESTATUS[0]}}"'
    ended = run_into(subprocess.DEVNULL, server, "bash", "-c", line)
    expect(ended.returncode == FAILED and "not complete" in ended.stderr, "it succeeds", ended)


@test
def the_server_notices_that_its_output_is_full(folder):
    server = Server(folder, start=False)
    with open("/dev/full", "wb") as full:
        for option in ("--help", "--version", "--check-config"):
            ended = run_into(full, server, SERVER, option)
            expect_equal(ended.returncode, FAILED, f"exit status of {option}")
            expect_equal(ended.stderr.count("cannot write"), 1, f"messages of {option}")


if __name__ == "__main__":
    main()
