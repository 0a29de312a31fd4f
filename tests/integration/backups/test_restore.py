#!/usr/bin/env python3
"""From a backup to a running node: it has all that the old one had, and a life of its own."""

import os
import shutil
import signal
import subprocess

from harness.backups import without_points
from harness.cluster import Cluster
from harness.data_files import copy_data
from harness.small_disk import small_disk
from harness.weir_test import (
    CLI,
    SERVER,
    Process,
    Server,
    Skip,
    event_key,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    wait_until,
)

MIB = 1 << 20


def back_up(server, folder):
    """Of a node that runs."""
    path = os.path.join(folder, "backup")
    server.weir("backup", path, seconds=60)
    return path


def run_restore(backup, path, *options, status=0):
    """As installed: the server is found on PATH."""
    env = {"PATH": os.path.dirname(SERVER) + ":" + os.environ["PATH"]}
    arguments = ("restore", backup, "--data-dir", path, *options)
    return run_weir(*arguments, env=env, status=status, seconds=60)


def restore(backup, folder):
    """A server over what was restored, not started."""
    os.makedirs(folder, exist_ok=True)
    server = Server(folder, start=False)
    run_restore(backup, server.data)
    return server


def admin(server, *arguments):
    socket = os.path.join(server.data, "socket")
    return run_weir("--socket", socket, *arguments)


def consume_subscription(server, *options, **more):
    return server.weir(
        *("consume", "--subscription", "s", "--output", "raw", "-l", "2", *options), **more
    ).lines


@test
def a_restored_node_has_everything_and_goes_on(folder):
    old = Server(folder)
    old.produce("/a", *"abcdef")
    expect_equal(consume_subscription(old, "-n", "/a"), ["a", "b"])
    token = admin(old, "access", "add", "shop", "--produce", "/a", "--consume", "/a").lines[0]
    parent = old.produce("/a", "parent")[0]
    old.restart()  # ids jump
    last = old.produce("/b", "child", options=("-P", parent, "--attr", "type=egg"))[0]
    admin(old, "access", "on")
    everything = admin(old, "consume", "--output", "json").json_lines()
    backup = back_up(old, folder)
    old.stop()
    new = restore(backup, os.path.join(folder, "new")).start()
    wait_until(lambda: admin(new, "status", "--output", "json"), "the node answers")
    found = admin(new, "consume", "--output", "json").json_lines()
    expect_equal(found[: len(everything)], everything, "events")
    refused = new.weir("produce", "-n", "/a", "-d", "x", status=None)
    expect(refused.status != 0, "access is not on any more", refused)
    env = {"WEIR_TOKEN": token}
    expect_equal(consume_subscription(new, env=env), ["c", "d"], "the subscription goes on")
    first = new.weir("produce", "-n", "/a", "-d", "new", env=env).lines[0]
    expect(event_key(first) > event_key(last), "an id that may be taken", last, first)
    expect(event_key(first)[1] != event_key(last)[1], "the actor of the old node", first)
    new.restart()
    expect_equal(new.weir("get", first, "--output", "raw", env=env).lines, ["new"])
    new.stop()


@test
def a_restore_that_was_interrupted_is_not_started_but_repeated(folder):
    old = Server(folder)
    old.produce_lines("/a", [f"event {n}" for n in range(20000)])
    backup = without_points(folder, "backup")
    old.weir("backup", backup)
    old.stop()
    with open(os.path.join(backup, "backup"), "rb") as file:
        begin = file.read() + b"\n"
    target = Server(os.path.join(folder, "new"), start=False)
    os.mkdir(target.folder)
    receiver = subprocess.Popen(
        [SERVER, "--receive-backup", target.data], stdin=subprocess.PIPE, stderr=subprocess.PIPE
    )
    receiver.stdin.write(begin)
    receiver.stdin.flush()
    log = os.path.join(target.data, "log", "CURRENT")
    wait_until(lambda: os.path.exists(log), "the log is made")
    receiver.send_signal(signal.SIGKILL)
    receiver.communicate(timeout=20)
    refused = Process(target.arguments())
    expect(refused.wait(20) != 0, "a node starts with a part of a backup")
    expect("run it again" in refused.stderr.text(), "the remedy", refused.stderr.text())
    found = restore(backup, target.folder).start().events("-n", "/a")
    expect_equal(len(found), 20000, "events")


@test
def a_node_is_never_overwritten(folder):
    old = Server(folder)
    old.produce("/a", "a")
    backup = back_up(old, folder)
    old.stop()
    identity = os.path.join(old.data, "identity")
    shutil.copy(identity, folder)
    for damage in (lambda: None, lambda: os.truncate(identity, 9), lambda: os.remove(identity)):
        damage()
        refused = run_restore(backup, old.data, status=1)
        expect("has the events of a node" in refused.stderr, "why not", refused)
    refused = run_restore(backup, backup, status=1)
    expect("is not a weir data directory" in refused.stderr, "the backup is not a node", refused)
    shutil.copy(os.path.join(folder, "identity"), identity)
    old.start()
    expect_equal(old.status()["events"], 1)


@test
def a_full_disk_is_named(folder):
    old = Server(folder)
    lines = [os.urandom(2000).hex() + "\n" for _ in range(12000)]
    old.weir("produce", "-n", "/a", "--lines", "-", stdin="".join(lines), seconds=60)
    backup = back_up(old, folder)
    old.stop()
    with small_disk(folder, 48) as disk:
        refused = run_restore(backup, os.path.join(disk, "data"), status=1)
        expect("is full" in refused.stderr, "why not", refused)


@test
def what_root_restores_belongs_to_the_user_of_the_directory(folder):
    if os.getuid() != 0:
        raise Skip("needs root")
    old = Server(folder)
    old.produce("/a", "a")
    backup = back_up(old, folder)
    old.stop()
    home = os.path.join(folder, "home")
    os.mkdir(home)
    os.chown(home, 1234, 1234)
    restore(backup, home)
    found = [os.path.join(top, n) for top, dirs, files in os.walk(home) for n in dirs + files]
    expect(len(found) > 4, "too few files", found)
    expect_equal({os.lstat(path).st_uid for path in found}, {1234}, "owners")


@test
def root_restores_through_a_symbolic_link(folder):
    if os.getuid() != 0:
        raise Skip("needs root")
    backup = back_up(Server(folder), folder)
    for owner in (1234, 0):
        target, link = os.path.join(folder, f"disk{owner}"), os.path.join(folder, f"link{owner}")
        os.mkdir(target)
        os.chown(target, owner, owner)
        os.symlink(target, link)
        result = run_restore(backup, link)
        found = [os.path.join(top, n) for top, dirs, files in os.walk(target) for n in dirs + files]
        expect_equal({os.lstat(path).st_uid for path in found}, {owner}, "owners")
        expect_equal("chown -R" in result.stderr, owner == 0, "the warning")


# Replaces the directory $DATA with a link to $OTHER just before the first change of an owner.
REPLACING = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#define NEXT(name) ((int (*)())dlsym(RTLD_NEXT, name))

static void replace(void)
{
    static int count;
    if (count++ == 0 && rename(getenv("DATA"), getenv("MOVED")) == 0) {
        symlink(getenv("OTHER"), getenv("DATA"));
    }
}
int lchown(const char *p, uid_t u, gid_t g) { replace(); return NEXT("lchown")(p, u, g); }
int fchown(int fd, uid_t u, gid_t g) { replace(); return NEXT("fchown")(fd, u, g); }
"""


def owners_in(path):
    found = [os.path.join(top, n) for top, dirs, files in os.walk(path) for n in dirs + files]
    return {os.lstat(each).st_uid for each in (path, *found)}


@test
def root_gives_away_only_the_directory_that_it_restored_into(folder):
    if os.getuid() != 0:
        raise Skip("needs root")
    backup = back_up(Server(folder), folder)
    paths = {name: os.path.join(folder, name) for name in ("DATA", "MOVED", "OTHER", "LD_PRELOAD")}
    command = ["cc", "-w", "-shared", "-fPIC", "-o", paths["LD_PRELOAD"], "-x", "c", "-", "-ldl"]
    subprocess.run(command, input=REPLACING, text=True, timeout=60, check=True)
    os.makedirs(os.path.join(paths["OTHER"], "log"))
    os.mkdir(paths["DATA"])
    os.chown(paths["DATA"], 1234, 1234)
    env = {"PATH": os.path.dirname(SERVER), **paths}
    ended = run_weir("restore", backup, "--data-dir", paths["DATA"], env=env, status=None)
    expect_equal(owners_in(paths["OTHER"]), {0}, "owners in the other directory")
    expect_equal((ended.status, owners_in(paths["MOVED"])), (0, {1234}), "status and owners")


@test
def a_restore_does_not_remove_a_log_that_a_link_leads_to(folder):
    other = Server(folder)
    other.produce("/a", "kept")
    backup = back_up(other, folder)
    other.stop()
    os.mkdir(os.path.join(folder, "unused"))
    unused = Server(os.path.join(folder, "unused"))
    unused.stop()
    log = os.path.join(other.data, "log")
    before = sorted(os.listdir(log))
    os.symlink(log, os.path.join(unused.data, "log.unused"))
    run_restore(backup, unused.data, status=None)
    expect_equal(sorted(os.listdir(log)), before, "the files of the other node")


@test
def a_restore_started_with_sigchld_ignored_sees_how_the_server_ends(folder):
    old = Server(folder)
    old.produce("/a", "a")
    backup = back_up(old, folder)
    env = {"PATH": os.path.dirname(SERVER) + ":" + os.environ["PATH"]}
    for status in (0, 1):  # the second time, the directory has a node
        arguments = ("--ignore-signal=CHLD", CLI, "restore", backup, "--data-dir", folder + "/new")
        run_weir(*arguments, program="env", env=env, status=status)


@test
def a_lost_member_comes_back_from_its_backup_and_fetches_the_rest(folder):
    with Cluster(folder, 3) as cluster:
        cluster[3].produce("/a", *[f"old {n}" for n in range(300)])
        cluster.wait_equal()
        backup = back_up(cluster[3], folder)
        cluster[1].produce("/a", *[f"later {n}" for n in range(300)])
        cluster.wait_equal()
        cluster[3].stop()
        shutil.rmtree(cluster[3].data)
        cluster[1].weir("cluster", "retire", "3", "--force", "--yes")
        cluster.names_actors = False
        run_restore(backup, cluster[3].data, "--join")
        cluster[3].start()
        cluster.wait_ready()
        cluster[3].produce("/a", "new")
        cluster.wait_equal()
        cluster.check_same_events()
        for node in cluster.running():
            alarms = [alarm["code"] for alarm in node.alarms()]
            expect("forked_strand" not in alarms, "a healthy strand has forked", alarms)


@test
def a_backup_with_another_history_does_not_harm_the_cluster(folder):
    with Cluster(folder, 2) as cluster:
        one, two = cluster[1], cluster[2]
        one.produce("/a", "both have it")
        cluster.wait_equal()
        one.stop()
        copy_data(one.data, os.path.join(folder, "copy"))
        one.start()
        cluster.wait_ready()
        one.produce("/a", "only the backup has it")
        cluster.wait_equal()
        backup = back_up(two, folder)
        one.stop()
        two.stop()
        shutil.rmtree(one.data)
        shutil.rmtree(two.data)
        os.rename(os.path.join(folder, "copy"), one.data)
        one.options = ["--last-member"]
        one.start()
        wait_until(one.may_produce, "the last member may produce")
        one.weir("cluster", "retire", "2", "--force", "--yes")
        one.produce("/a", "only the cluster has it")
        cluster.names_actors = False
        run_restore(backup, two.data, "--join")
        two.start()
        wait_until(lambda: two.has_alarm("forked_strand"), "why it does not join")
        expect_equal(one.alarms(), [], "alarms of the member")
        one.produce("/a", "it goes on")


@test
def a_restore_finds_the_server_of_its_build_directory(folder):
    restoring = ("restore", back_up(Server(folder), folder), "--data-dir")
    env = {"PATH": os.path.dirname(CLI)}
    run_weir(*restoring, folder + "/new", env=env)

    os.mkdir(folder + "/bin")
    os.symlink(os.path.dirname(SERVER), folder + "/server")
    copy = shutil.copy(CLI, folder + "/bin")
    ended = run_weir(*restoring, folder + "/other", env=env, program=copy, status=1)
    expect("cannot start weir-server" in ended.stderr, "the error has another cause", ended)


main()
