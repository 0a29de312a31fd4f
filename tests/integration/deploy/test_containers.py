#!/usr/bin/env python3
"""Both programs with the variables, users, files and limits that containers give them."""

import json
import os
import re
import shutil
import signal
import subprocess

from harness.cluster import Member, secret_env, wait_for_one_cluster
from harness.machines import Network
from harness.weir_test import CLI, ENVIRONMENT, READY, ROOT, SERVER, Process, Server, Skip
from harness.weir_test import expect, expect_equal, main, test, wait_until

# What Kubernetes sets for services called weir, weir-0 and weir-http.
SERVICES = {
    name + suffix: value
    for name in ("WEIR", "WEIR_0", "WEIR_HTTP")
    for suffix, value in {
        "_SERVICE_HOST": "127.0.0.9",
        "_SERVICE_PORT": "3000",
        "_SERVICE_PORT_NATIVE": "3000",
        "_PORT": "tcp://127.0.0.9:3000",
        "_PORT_3000_TCP": "tcp://127.0.0.9:3000",
        "_PORT_3000_TCP_PROTO": "tcp",
        "_PORT_3000_TCP_PORT": "3000",
        "_PORT_3000_TCP_ADDR": "127.0.0.9",
    }.items()
}


def read(*path):
    with open(os.path.join(*path), encoding="utf-8") as file:
        return file.read()


def call(*arguments, env=None, status=0):
    ended = subprocess.run(
        arguments, env={**ENVIRONMENT, **(env or {})}, stdin=subprocess.DEVNULL,
        capture_output=True, text=True, timeout=100, check=False,
    )  # fmt: skip
    expect_equal(ended.returncode, status, f"exit of {arguments[0]}: {ended.stderr[-3000:]}")
    return ended


def need_namespaces():
    if os.getuid() != 0 or not all(map(shutil.which, ("unshare", "setpriv", "ip"))):
        raise Skip("needs root, unshare, setpriv and ip")


# --- admin_token_file ------------------------------------------------------------------------


def make_token(folder):
    """By the command of the manual. Returns the variables of a node, and those of a client."""
    command = re.search(r"^\(umask 077; echo weir_.*", read(ROOT, "docs", "access.md"), re.M)[0]
    call("sh", "-c", 'cd "$0" && ' + command, folder)
    node = {"WEIR_ADMIN_TOKEN_FILE": os.path.join(folder, "admin.token")}
    return node, {"WEIR_TOKEN": read(folder, "admin.token").strip()}


def is_refused(server, env=None):
    result = server.weir("consume", "--no-reconnect", env=env, status=None)
    return result.status == 1 and "token" in result.stderr


def token_names(server):
    return [row["name"] for row in server.weir("access", "list", "--output", "json").json_lines()]


def wait_for_access_on(server):
    stored = os.path.join(server.data, "access-on")
    wait_until(lambda: os.path.exists(stored), "access to be on in the log", 30)


@test
def a_node_starts_with_access_on_and_stores_that_once(folder):
    node, admin = make_token(folder)
    server = Server(folder, env=node)
    expect(is_refused(server), "a client without a token is served")
    server.weir("produce", "-n", "/a", "-d", "x", env=admin)
    server.weir("access", "add", "shop", "--consume", "/a", env=admin)
    wait_for_access_on(server)
    expect("warning" not in server.process.stderr.text(), "a warning in the log")
    events = server.status()["events"]
    for server.env in (node, {}):
        server.restart()
        expect(is_refused(server), "a client without a token is served after a restart")
        expect_equal(server.weir("consume", "--output", "raw", env=admin).lines, ["x"])
        expect_equal(server.status()["events"], events, "number of events")


@test
def the_first_token_can_come_from_a_variable(folder):
    in_file, admin = make_token(folder)
    node = {"WEIR_ADMIN_TOKEN": admin["WEIR_TOKEN"]}
    server = Server(folder, env=node)
    expect(is_refused(server), "a client without a token is served")
    server.weir("access", "add", "shop", "--consume", "/a", env=admin)
    shown = call(SERVER, "--check-config", env=node)
    said = shown.stdout + shown.stderr + server.process.stderr.text()
    expect(admin["WEIR_TOKEN"] not in said and "warning" not in said, "the token is shown", said)
    for env, options, words in (
        ({**node, **in_file}, (), "only one of"),
        ({"WEIR_ADMIN_TOKEN": "my password"}, (), "WEIR_ADMIN_TOKEN does not contain a token"),
        ({"WEIR_ADMIN_TOKEN": ""}, (), "WEIR_ADMIN_TOKEN is empty"),
        (node, ("--peer-addr", "127.0.0.1:1"), "cluster_secret_file"),
    ):
        said = call(SERVER, "--check-config", *options, env=env, status=2).stderr
        expect(words in said and "password" not in said, f"'{words}' is not said", said)


@test
def a_restart_undoes_neither_a_removal_nor_access_off(folder):
    node, old = make_token(folder)
    server = Server(folder, env=node)
    wait_for_access_on(server)
    (name,) = token_names(server)
    server.weir("access", "remove", name)
    server.restart()
    expect(is_refused(server, old), "the removed token works again")
    server.process.stderr.wait_line("admin_token_file was removed")
    _, new = make_token(folder)
    server.restart()
    server.weir("access", "off", env=new)
    server.restart()
    server.produce("/a", "x")
    server.process.stderr.wait_line("although admin_token_file is set")


@test
def nodes_with_the_same_file_are_never_open_and_share_one_token(folder):
    node, admin = make_token(folder)
    env = {**node, **secret_env(folder)}
    nodes = [Member(os.path.join(folder, name), env=env) for name in "abc"]
    for member in nodes:
        member.start_with(*nodes)
        refused = member.weir("namespaces", "--connect-timeout", "0s", status=None)
        expect(refused.status != 0, "a node without a cluster is open", refused)
    wait_for_one_cluster(*nodes)
    for member in nodes:
        wait_for_access_on(member)
    for member in nodes:
        member.start_with(*nodes)
        wait_for_one_cluster(*nodes)
        expect(is_refused(member), "a client without a token is served")
        member.weir("produce", "-n", "/a", "-d", "x", env=admin)
        expect_equal(len(token_names(member)), 1, "number of tokens")


@test
def a_read_only_node_needs_the_token_too(folder):
    server = Server(folder)
    server.produce("/a", "x")
    server.stop()
    node, admin = make_token(folder)
    process = Process([SERVER, "-p", "0", "--read-only", server.data], env=node)
    server.port = int(process.stderr.wait_line(r"^ready: native .*:(\d+)$")[1])
    expect(is_refused(server), "a client without a token is served")
    expect_equal(server.weir("consume", "--output", "raw", env=admin).lines, ["x"])


@test
def a_token_file_that_cannot_be_used_stops_the_start(folder):
    node, _ = make_token(folder)
    path = node["WEIR_ADMIN_TOKEN_FILE"]

    def complaint(*options):
        return call(SERVER, "--check-config", *options, env=node, status=2).stderr

    expect("cluster_secret_file" in complaint("--peer-addr", "127.0.0.1:1"), "peers need a secret")
    with open(path, "w", encoding="ascii") as file:
        file.write("my password\n")
    expect("basenc" in complaint() and "password" not in complaint(), "remedy", complaint())
    os.chmod(path, 0o644)
    expect("chmod 600" in complaint(), "remedy", complaint())
    os.remove(path)
    expect(path in complaint(), "the file is not named", complaint())


# --- Temporary nodes -------------------------------------------------------------------------


@test
def a_temporary_node_leaves_nothing_behind(folder):
    for number in (signal.SIGTERM, signal.SIGKILL):
        command = ["setsid", SERVER, "--temporary", "--port", "0", "--max-memory", "64"]
        node = Process(command, {"TMPDIR": folder}, cwd=folder)
        client = {"WEIR_PORT": node.stderr.wait_line(READY, 60).group(1)}
        call(CLI, "produce", "-n", "/a", "-d", "x", env=client)
        expect_equal(call(CLI, "consume", "--output", "raw", env=client).stdout, "x\n", "events")
        expect_equal(len(os.listdir(folder)), 1, "directories")
        os.killpg(node.pid, number)
        if number == signal.SIGTERM:
            expect_equal((node.wait(60), os.listdir(folder)), (0, []), "exit status and files")
        wait_until(lambda: not os.listdir(folder), "the directory is removed", 60)


@test
def a_temporary_node_takes_neither_a_directory_nor_peers(folder):
    for option in (f"--data-dir={folder}", f"--read-only={folder}", "--peer-addr=127.0.0.1:1"):
        said = call(SERVER, "--temporary", "--check-config", option, status=2).stderr
        expect("--temporary" in said, "the flag is not named", said)
    missing = {"TMPDIR": os.path.join(folder, "missing")}
    said = call(SERVER, "--temporary", "--port", "0", env=missing, status=1).stderr
    expect("set TMPDIR" in said, "no remedy", said)


# --- Kubernetes ------------------------------------------------------------------------------

# In namespaces of its own: a folder, the mode of secrets, the programs, and the commands of the
# pod. Everything but the volume is read-only, and the two users have no names.
POD = """
cd "$1"
ip link set lo up
mkdir -p bin secrets volume/lost+found
cp "$3" "$4" bin
chmod 755 . bin
mount -t tmpfs -o mode=3777 tmpfs secrets
mkdir secrets/..2024
ln -s ..2024 secrets/..data
for name in secret admin.token; do
    install -m "$2" -g 2000 $name secrets/..2024
    ln -s ..data/$name secrets/$name
done
mount -o remount,ro secrets
mount --bind volume volume
mount -o remount,bind,ro /
for user in 100123 100456; do
    chgrp -R 2000 volume # what fsGroup does at each mount
    chmod -R g+rwX volume
    find volume -type d -exec chmod g+s {} +
    setpriv --reuid $user --regid 0 --groups 2000 env -u HOME PATH="$1/bin:/usr/bin" sh -euc "$5"
done
"""
IN_POD = """
cd volume
export WEIR_CLUSTER_SECRET_FILE=../secrets/secret WEIR_ADMIN_TOKEN_FILE=../secrets/admin.token
weir-server --data-dir . --max-memory 64 &
echo x | weir --token-file ../secrets/admin.token produce -q -n /a --lines - > /dev/null
weir access list > /dev/null
weir -H localhost --token-file ../secrets/admin.token consume --output raw
kill $!
wait $!
"""


@test
def both_programs_work_in_a_pod(folder):
    need_namespaces()
    os.chmod(folder, 0o755)
    alone = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
    for mode in ("644", "440"):
        pod = os.path.join(folder, mode)
        os.mkdir(pod)
        make_token(pod)
        secret_env(pod)
        ended = call(*alone, "sh", "-euc", POD, "sh", pod, mode, SERVER, CLI, IN_POD, env=SERVICES)
        expect_equal(ended.stdout.split(), ["x"] * 3, "events of the first and the second run")
        expect("warn" not in ended.stderr.lower(), "warnings", ended.stderr)


@test
def the_default_memory_fits_the_limit_of_the_cgroup(_):
    need_namespaces()
    script = """
    mount -t tmpfs tmpfs /sys/fs/cgroup
    mkdir /sys/fs/cgroup/memory
    echo 268435456 | tee /sys/fs/cgroup/memory.max > /sys/fs/cgroup/memory/memory.limit_in_bytes
    exec "$@" --check-config
    """
    limited = ("unshare", "--mount", "sh", "-euc", script, "sh", SERVER)
    printed = call(*limited).stdout
    expect(re.search(r"^max_memory_mb: 128 ", printed, re.M), "not half of the limit", printed)
    ended = call(*limited, "-M", "512")
    expect(re.search(r"^max_memory_mb: 512 ", ended.stdout, re.M), "not as asked", ended.stdout)
    expect("256 MiB" in ended.stderr, "no warning", ended.stderr)


@test
def clients_from_the_address_of_the_container_are_not_local(folder):
    settings = re.search(r"^ENV (.*)$", read(ROOT, "deploy", "Containerfile"), re.M)[1]
    with Network(folder, "a") as machines:
        machine = machines["a"]

        def visit(host):
            return machine.run(f"curl -sS -w '%{{http_code}}' http://{host}:3000/namespaces").stdout

        def publish(host):
            return machine.run(f"mosquitto_pub -h {host} -p 3000 -q 1 -t a -m x", None).stderr

        node = machine.start(f"env {settings} weir-server --data-dir /var/lib/weir")
        node.stderr.wait_line("^ready: ")
        expect_equal(visit("127.0.0.1")[-3:], "200", "status over loopback")
        expect_equal(visit("a")[-3:], "403", "status from the own address")
        expect("http: open" in json.loads(visit("a")[:-3])["detail"], "no remedy")
        expect_equal(publish("127.0.0.1"), "", "the errors of a device over loopback")
        expect("not authorised" in publish("a"), "a device from the own address is let in")
        node.kill()
        node = machine.start("weir-server --data-dir /var/lib/weir --listen '*'")
        node.stderr.wait_line("^ready: ")
        expect_equal(visit("a")[-3:], "200", "status without the setting")
        expect_equal(publish("a"), "", "the errors of a device without the setting")


if __name__ == "__main__":
    main()
