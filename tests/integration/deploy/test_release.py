#!/usr/bin/env python3
"""deploy/release: the same bytes twice, and a tarball that needs nothing but glibc.

The Debian packages are made of this build, without compiling it again.
"""

import glob
import json
import os
import re
import shutil
import subprocess
import tarfile
import zipfile
from urllib.parse import unquote

from debian_packages import call, make_packages
from harness.weir_test import ROOT, Skip, expect, expect_equal, main, slow_test

RELEASE = os.path.join(ROOT, "deploy", "release")
LIST_CONTENTS = os.path.join(ROOT, "deploy", "list-contents")
GLIBC = re.compile(r"/(ld-linux[^/]*|lib(c|m|pthread|dl|rt))\.so\.\d+$")

# In namespaces of its own: a root that has only glibc and the unpacked tarball.
USE = """
root=$1 bin=$2
ip link set lo up
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
chroot "$root" "$bin/weir-server" --data-dir /data --max-memory 64 &
chroot "$root" "$bin/weir" produce --connect-timeout 60s --quiet -n /a -d apple
chroot "$root" "$bin/weir" consume -n /a --output raw
kill $!
wait $!
"""

# A package whose program needs libtinfo, which weir does not use.
PACKAGE_OF_BASH = r"""
umask 022
mkdir -p $1/DEBIAN $1/etc $1/usr/bin $1/usr/share/doc/weir
cp /bin/bash $1/usr/bin/$1
"$2" 1.0 > $1/usr/share/doc/weir/weir.spdx.json
printf 'Package: %s\nVersion: 1.0\nArchitecture: all\n' $1 > $1/DEBIAN/control
dpkg-deb -Znone --build $1 .
"""


def make_bare_root(root):
    for path in filter(GLIBC.search, call("dpkg-query", "--listfiles", "libc6").splitlines()):
        os.makedirs(root + os.path.dirname(path), exist_ok=True)
        shutil.copy(path, root + path)
    for name in ("proc", "dev", "etc"):
        os.mkdir(os.path.join(root, name))
    with open(os.path.join(root, "etc", "hosts"), "w", encoding="utf-8") as file:
        file.write("127.0.0.1 localhost\n")


def only_file(folder, pattern):
    [path] = glob.glob(os.path.join(folder, pattern))
    return path


def check_spdx(path, top):
    """Each part has a licence and a package URL, and each bundled library belongs to a part."""
    with open(path, encoding="utf-8") as file:
        parts = json.load(file)["packages"]
    unlisted = set(os.listdir(os.path.join(top, "lib", "weir")))
    for part in parts:
        name, [reference] = part["name"], part["externalRefs"]
        kind = "deb/debian" if "supplier" in part else "generic"
        url = re.fullmatch(rf"pkg:{kind}/([^+]+)@([^+?]+)(\?.+)?", reference["referenceLocator"])
        expect(url and reference["referenceType"] == "purl", "no package URL", part)
        expect_equal((unquote(url[1]), unquote(url[2])), (name, part["versionInfo"]), "package URL")
        expect(part["licenseDeclared"] not in ("", "NOASSERTION"), "no licence", part)
        if "supplier" in part:
            only_file(top, f"share/doc/{name}/copyright")
            unlisted -= set(map(os.path.basename, call("dpkg-query", "--listfiles", name).split()))
    expect_equal(unlisted, set(), "libraries that are not listed")


@slow_test
def a_release_is_reproducible_and_its_tarball_needs_only_glibc(folder):
    if os.getuid() != 0 or not all(map(shutil.which, ("dh", "ip", "npm", "patchelf", "unshare"))):
        raise Skip("needs root, debhelper, ip, npm, patchelf and unshare")
    if not os.path.exists(os.path.join(ROOT, ".git")):
        raise Skip("needs a clone of the repository")
    packages = make_packages(folder)
    first, second = os.path.join(folder, "first"), os.path.join(folder, "deeper", "second")
    call(RELEASE, "--packages", packages, first)
    call("env", "TZ=Asia/Tokyo", RELEASE, "--packages", packages, second, umask=0o077)
    checked = call("sha256sum", "--check", os.path.join(first, "SHA256SUMS"), cwd=second)
    expect_equal(checked.count(": OK\n"), len(os.listdir(second)) - 1, "files with a checksum")

    again = subprocess.run([RELEASE, first], capture_output=True, text=True, check=False)
    expect(again.returncode == 1 and "not an empty" in again.stderr, "files are replaced", again)

    with zipfile.ZipFile(only_file(first, "weir_client-*.whl")) as wheel:
        expect("weir/py.typed" in wheel.namelist(), "the wheel", wheel.namelist())
    with tarfile.open(only_file(first, "weir-client-*.tgz")) as package:
        expect("package/src/index.js" in package.getnames(), "npm's package", package.getnames())

    root = os.path.join(folder, "root")
    make_bare_root(root)
    call("tar", "-xf", only_file(first, "weir-*-linux-*.tar.gz"), "-C", root)
    top = only_file(root, "weir-*")
    alone = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child")
    output = call(*alone, "sh", "-euc", USE, "sh", root, top.removeprefix(root) + "/bin")
    expect("apple" in output.splitlines(), "the event was not read", output)

    check_spdx(only_file(first, "*.spdx.json"), top)


@slow_test
def a_library_without_a_known_licence_is_refused(folder):
    if not all(map(shutil.which, ("dh", "npm", "patchelf"))):
        raise Skip("needs debhelper, npm and patchelf")
    if not os.path.exists(os.path.join(ROOT, ".git")):
        raise Skip("needs a clone of the repository")
    for name in ("weir", "weir-server"):
        call("sh", "-euc", PACKAGE_OF_BASH, "sh", name, LIST_CONTENTS, cwd=folder)
    output = os.path.join(folder, "release")
    for command, remedy in (
        ([RELEASE, "--packages", folder, output], "libtinfo6/copyright, and add the licence"),
        ([LIST_CONTENTS, "1.0", "new", "", "2.0"], "new has no licence: add"),
    ):
        ended = subprocess.run(command, capture_output=True, text=True, check=False)
        expect(ended.returncode == 1 and remedy in ended.stderr, "no refusal", ended)
    expect(not os.path.exists(output), "the refused release has left files")


if __name__ == "__main__":
    main()
