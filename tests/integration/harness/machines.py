"""Machines that know each other by their names: each a network namespace with an /etc and a
/var/lib of its own."""

import os
import shutil
import subprocess

from harness.weir_test import CLI, ENVIRONMENT, SERVER, SLOWNESS, Process, Skip, expect

PATH = ":".join([os.path.dirname(SERVER), os.path.dirname(CLI), os.environ["PATH"]])
ENTER = 'mount --bind "$1/etc" /etc && mount --bind "$1/lib" /var/lib && exec bash -c "$2"'


def ip(*arguments):
    subprocess.run(["ip", *arguments], stdin=subprocess.DEVNULL, timeout=60, check=True)


class Machine:
    """Knows the others by their names."""

    def __init__(self, network, name, number):
        self.space = f"{network.space}-{name}"
        self.folder = os.path.join(network.folder, name)
        network.add(self.space, number)
        os.makedirs(os.path.join(self.folder, "lib"))
        os.makedirs(os.path.join(self.folder, "etc"))
        for file in ("passwd", "group", "nsswitch.conf", "ld.so.cache"):
            if os.path.exists(f"/etc/{file}"):
                shutil.copy(f"/etc/{file}", os.path.join(self.folder, "etc"))
        self.write("hosts", "127.0.0.1 localhost\n" + network.hosts)

    def write(self, name, text):
        path = os.path.join(self.folder, "etc", name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)

    def arguments(self, command):
        inside = ("unshare", "--mount", "sh", "-c", ENTER, "sh", self.folder, command)
        return ["ip", "netns", "exec", self.space, *inside]

    def start(self, command):
        return Process(self.arguments("exec " + command), env={"PATH": PATH}, cwd=self.folder)

    def run(self, command, status=0):
        ended = subprocess.run(
            self.arguments(command),
            env={**ENVIRONMENT, "PATH": PATH},
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=60 * SLOWNESS,
            check=False,
        )
        expect(status in (None, ended.returncode), f"{command!r} failed", ended)
        return ended


class Network:
    """A bridge in a namespace of its own. Use as a context."""

    def __init__(self, folder, names):
        self.folder, self.names = folder, names
        self.space = f"weir-{os.getpid()}"
        self.hosts = "".join(f"10.0.0.{i} {name}\n" for i, name in enumerate(names, 1))
        self.spaces = []

    def add(self, space, number):
        ip("netns", "add", space)
        self.spaces.append(space)
        ip("-n", space, "link", "set", "lo", "up")
        ip("-n", self.space, "link", "add", f"to{number}", "type", "veth",
           "peer", "name", "eth0", "netns", space)  # fmt: skip
        ip("-n", self.space, "link", "set", f"to{number}", "master", "bridge", "up")
        ip("-n", space, "address", "add", f"10.0.0.{number}/24", "dev", "eth0")
        ip("-n", space, "link", "set", "eth0", "up")

    def move(self, machines, offset):
        """Gives each machine the address that is `offset` above its first one."""
        hosts = "127.0.0.1 localhost\n"
        for number, (name, machine) in enumerate(machines.items(), 1 + offset):
            ip("-n", machine.space, "address", "flush", "dev", "eth0")
            ip("-n", machine.space, "address", "add", f"10.0.0.{number}/24", "dev", "eth0")
            hosts += f"10.0.0.{number} {name}\n"
        for machine in machines.values():
            machine.write("hosts", hosts)

    def __enter__(self):
        if os.getuid() != 0 or not shutil.which("ip") or not shutil.which("unshare"):
            raise Skip("needs root, ip and unshare, for machines of its own")
        ip("netns", "add", self.space)
        self.spaces.append(self.space)
        ip("-n", self.space, "link", "add", "bridge", "type", "bridge")
        ip("-n", self.space, "link", "set", "bridge", "up")
        return {name: Machine(self, name, i) for i, name in enumerate(self.names, 1)}

    def __exit__(self, *_):
        for space in reversed(self.spaces):
            ip("netns", "delete", space)
