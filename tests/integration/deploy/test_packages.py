#!/usr/bin/env python3
"""The Debian packages: installed, used and removed for real; the events stay.

This happens in a view of this machine that keeps its changes in memory, with a network of its own.
The packages are made of this build, without compiling it again. To test those of deploy/package:

  WEIR_PACKAGES=build/packages tests/integration/deploy/test_packages.py
"""

import glob
import json
import os
import re
import shlex
import shutil

from debian_packages import call, make_packages
from harness.weir_test import ENVIRONMENT, ROOT, Skip, expect, expect_equal, main, test

GIVEN = os.environ.get("WEIR_PACKAGES")
NAMES = ["libweir-dev", "libweir-json0", "libweir-server-dev", "libweir-server0", "libweir0"]
NAMES += ["weir", "weir-server"]

# In a mount namespace: an empty folder, the commands to run in the view, and the packages.
VIEW = """
mount -t tmpfs tmpfs "$1"
mkdir "$1/changes" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/changes,workdir=$1/work" "$1/root"
mount -t tmpfs tmpfs "$1/root/run"
mount -t proc proc "$1/root/proc"
mount --rbind /dev "$1/root/dev"
mkdir "$1/root/run/packages"
root=$1/root commands=$2
shift 2
cp "$@" "$root/run/packages"
ip link set lo up
exec chroot "$root" sh -euc "$commands"
"""

USE = """
serve() {
    (cd /var/lib/weir && exec weir-server --config /etc/weir/weir.yaml) &
    server=$!
}
stop() {
    kill "$server"
    wait "$server"
}
rm -f /var/lib/man-db/auto-update # an index of all man pages would only take time
dpkg --install /run/packages/*.deb
test -L /etc/systemd/system/multi-user.target.wants/weir-server.service
mkdir /var/lib/weir # as systemd does
serve
echo apple | weir produce -n /fruit --lines -
test "$(weir consume -n /fruit --output raw)" = apple
mosquitto_pub -h 127.0.0.1 -p 3000 -q 1 -t readings/7 -m warm
test "$(weir consume -n /readings/7 --output raw)" = warm
sh -c "$HEALTH" # of deploy/Containerfile
stop
if sh -c "$HEALTH"; then exit 1; fi

# An upgrade, with a systemctl that only takes notes. Node a is as version 0.2.0 left it.
mkdir -p /run/systemd/system /var/lib/private/weir/a/weir-data
ln -s ../private/weir/a /var/lib/weir/a
rm -f /usr/sbin/policy-rc.d
cat > /usr/bin/systemctl <<'END'
#!/bin/sh
echo "$*" >> /run/calls
case "$*" in
    list-units*weir-server@*) printf 'weir-server@%s.service loaded active running weir\\n' a b ;;
    list-units*weir-link@*weir-backup@*weir-export@*weir-project@*weir-connect@*)
        printf 'weir-%s.service loaded active running weir\\n' link@shop backup@main export@a ;;
esac
END
dpkg --install /run/packages/weir-server_*.deb
test "$(grep try-restart /run/calls | xargs)" = \\
    "try-restart weir-server@a.service try-restart weir-server@b.service"
test "$(ls -d /etc/systemd/system/weir-server@*)" = /etc/systemd/system/weir-server@a.service.d
dpkg --install /run/packages/weir_*.deb
grep -qxF "try-restart weir-link@shop.service" /run/calls
grep -qxF "try-restart weir-backup@main.service" /run/calls
grep -qxF "try-restart weir-export@a.service" /run/calls
test -f /lib/systemd/system/weir-backup@.service
test -f /lib/systemd/system/weir-export@.service
test -f /lib/systemd/system/weir-link@.service
test -f /lib/systemd/system/weir-project@.service
test -f /lib/systemd/system/weir-connect@.service
test -x /usr/share/weir/run-connector
test -x /usr/share/weir/run-link
for package in weir weir-server libweir-server0; do # they load libcurl when they need it
    dpkg-query -W -f '${Depends}' $package | grep -w ca-certificates | grep -qw libcurl4
done
# The packages of programs that use libweir depend on at least this version of it.
version=$(dpkg-query -W -f '${Version}' libweir0)
test "$(dpkg-query --control-show libweir0 shlibs)" = "libweir 0 libweir0 (>= $version)"

dpkg --purge weir-server weir libweir-dev libweir-json0 libweir0 libweir-server-dev libweir-server0
test -z "$(ls -d /etc/weir /usr/bin/weir* /etc/systemd/system/weir-server@* 2>/dev/null)"
grep -qxF "stop weir-server@*.service" /run/calls
grep -qxF "stop weir-link@*.service" /run/calls
grep -qxF "stop weir-project@*.service" /run/calls
grep -qxF "stop weir-connect@*.service" /run/calls
grep -qxF "stop weir-backup@*.service" /run/calls
grep -qxF "stop weir-export@*.service" /run/calls

dpkg --install /run/packages/*.deb
serve
echo pear | weir produce -n /fruit --lines -
test "$(weir consume -n /fruit --output raw | xargs)" = "apple pear"
stop
echo "all is well"
"""


@test
def packages_are_installed_used_and_removed_and_the_events_stay(folder):
    if os.getuid() != 0 or not shutil.which("dh") or not shutil.which("unshare"):
        raise Skip("needs root, debhelper and unshare")
    if os.path.exists("/etc/weir") or os.path.exists("/var/lib/weir"):
        raise Skip("weir is installed here already")
    packages = os.path.abspath(GIVEN) if GIVEN else make_packages(folder)
    files = glob.glob(packages + "/*.deb")
    names = sorted(os.path.basename(path).split("_")[0] for path in files)
    expect_equal(names, NAMES, "packages")
    if GIVEN and shutil.which("lintian"):
        call("lintian", "--allow-root", "--fail-on", "error", *files)
    view = os.path.join(folder, "view")
    os.mkdir(view)
    alone = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child")
    with open(os.path.join(ROOT, "deploy", "Containerfile"), encoding="utf-8") as file:
        health = re.search(r"^HEALTHCHECK .*? CMD (.*)$", file.read(), re.MULTILINE)[1]
    env = {**ENVIRONMENT, "HEALTH": shlex.join(json.loads(health))}
    output = call(*alone, "sh", "-euc", VIEW, "sh", view, USE, *files, env=env)
    expect(output.endswith("all is well\n"), "the commands did not end", output)


def unit_settings(*paths):
    """The lists in a unit and its drop-ins, for the instance a."""
    settings = {}
    for path in paths:
        with open(path, encoding="utf-8") as file:
            for key, value in re.findall(r"^(\w+)=(.*)$", file.read().replace("%i", "a"), re.M):
                settings[key] = [*settings.get(key, []), value] if value else []
    return settings


@test
def new_instances_have_directories_of_their_own_and_old_ones_keep_theirs(folder):
    units = os.path.join(ROOT, "deploy", "systemd")
    template = os.path.join(units, "weir-server@.service")
    plain, new = unit_settings(os.path.join(units, "weir-server.service")), unit_settings(template)
    for key in ("StateDirectory", "RuntimeDirectory"):
        expect(new[key][0].split("/")[0] != plain[key][0], f"{key} is in that of the plain unit")
    expect("!/var/lib/private/weir/a" in new["AssertDirectoryNotEmpty"], "old data is ignored")

    def drop_ins():
        call(os.path.join(units, "keep-instance-directories"), folder)
        return glob.glob(folder + "/etc/systemd/system/*/*")

    # The plain unit has run, and the instance has failed after it made its directory.
    os.makedirs(folder + "/var/lib/private/weir/a")
    os.symlink("private/weir", folder + "/var/lib/weir")
    expect_equal(drop_ins(), [], "drop-ins")
    # The instance has run.
    os.remove(folder + "/var/lib/weir")
    os.mkdir(folder + "/var/lib/weir")
    os.symlink("../private/weir/a", folder + "/var/lib/weir/a")
    (drop_in,) = drop_ins()
    expect("/weir-server@a.service.d/" in drop_in, "place of the drop-in", drop_in)
    old = unit_settings(template, drop_in)
    expect_equal((old["StateDirectory"], old["RuntimeDirectory"]), (["weir/a"], ["weir/a"]))
    expect_equal(old["WorkingDirectory"][-1], "/var/lib/weir/a")
    expect_equal(old["AssertDirectoryNotEmpty"], [])
    call(os.path.join(units, "keep-dynamic-users"), folder, "/etc/weir")
    expect_equal(unit_settings(template, *drop_ins())["DynamicUser"], ["yes"])


@test
def only_nodes_with_a_disk_in_the_private_directory_keep_their_dynamic_user(folder: str) -> None:
    os.makedirs(folder + "/var/lib")
    os.makedirs(folder + "/etc")
    for name in ("weir", "weir-a", "weir-ab"):
        os.symlink(f"private/{name}", f"{folder}/var/lib/{name}")
    for line, expected in (
        ("#/dev/a /var/lib/private ext4", []),
        ("/dev/a /var/lib/private/weir-backup ext4", []),
        ("/dev/a /var/lib/private/weir-ab/weir-data ext4", ["@ab"]),
        ("/dev/a /var/lib/private ext4", ["", "@a", "@ab"]),
    ):
        with open(folder + "/etc/fstab", "w", encoding="utf-8") as file:
            print(line, file=file)
        call(os.path.join(ROOT, "deploy/systemd/keep-dynamic-users"), folder, "/etc/weir")
        found = "\n".join(glob.glob(folder + "/etc/systemd/system/*/*.conf"))
        expect_equal(sorted(re.findall(r"weir-server(.*)\.service", found)), expected, line)


@test
def a_node_that_writes_elsewhere_keeps_the_user_that_owns_those_files(folder: str) -> None:
    os.makedirs(folder + "/var/lib")
    lines = {"a": "ReadWritePaths=/srv/a", "b": "BindPaths = /srv/b", "c": "#ReadWritePaths=/srv/c"}
    for name, line in lines.items():
        os.symlink(f"private/weir-{name}", f"{folder}/var/lib/weir-{name}")
        unit = f"{folder}/etc/systemd/system/weir-server@{name}.service.d"
        os.makedirs(unit)
        with open(unit + "/override.conf", "w", encoding="utf-8") as file:
            print("[Service]", line, sep="\n", file=file)
        call(os.path.join(ROOT, "deploy/systemd/keep-dynamic-users"), folder, "/etc/weir")
        expect_equal(os.path.exists(unit + "/00-dynamic-user.conf"), name != "c", line)


if __name__ == "__main__":
    main()
