"""Runs the programs of a release on systems that are put together from packages."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from debian_packages import call
from device_checks import ADMIN_TOKEN, check_login
from harness.logins import Provider
from harness.pages import read_page
from harness.webhook_server import Webhook
from harness.weir_test import ROOT, Process, Server, expect, expect_equal, free_port

sys.path.append(os.path.join(ROOT, "tools"))

import sysroot
from releasing import arm_programs, conda, old_systems
from releasing.commands import Refusal
from releasing.machines import ARM, X86, Machine

GLIBC_FILES = re.compile(r"(ld-linux.*|lib(c|m|pthread|dl|rt|resolv))\.so\.\d+")
ALONE = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child")
USE = """
root=$1 bin=$2
ip link set lo up
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
echo "max_memory_mb: 64" > "$root/weir.yaml"
chroot "$root" "$bin/weir-server" --data-dir /data --config /weir.yaml &
chroot "$root" "$bin/weir" produce --connect-timeout 60s --quiet -n /a -d apple
chroot "$root" "$bin/weir" consume -n /a --output raw
mosquitto_pub -h 127.0.0.1 -p 3000 -q 1 -t b -m pear
chroot "$root" "$bin/weir" consume -n /b --output raw
kill $!
wait $!
"""
INSIDE = 'mount -t proc proc "$1/proc"; mount --rbind /dev "$1/dev"; exec chroot "$@"'
# Follows the manual twice, in a view of this machine. The second time is an upgrade.
INSTALL = """
mount -t tmpfs tmpfs "$1"
for folder in usr/local etc; do
    mkdir -p "$1/changes/$folder" "$1/work/$folder"
    mount -t overlay overlay \
        -o "lowerdir=/$folder,upperdir=$1/changes/$folder,workdir=$1/work/$folder" "/$folder"
done
rm -rf /etc/weir
systemctl() { command systemctl --root=/ "$1" "$3"; } # without --now
eval "$2"
test -L /etc/systemd/system/multi-user.target.wants/weir-server.service
cmp /etc/weir/weir.yaml /usr/local/etc/weir/weir.yaml
echo '# mine' >> /etc/weir/weir.yaml
eval "$2"
grep -qx '# mine' /etc/weir/weir.yaml
for unit in /usr/local/lib/systemd/system/weir*; do
    for program in $(grep -oP '^[^#].*?\\K/usr/\\S+|^Exec.* \\K/usr/\\S+' "$unit"); do
        test -x "$program"
        echo "$program"
    done
done
/usr/local/bin/weir-server --version
"""


def build_for_arm(packages: str) -> None:
    """As a release does, but without optimising."""
    os.environ["DEB_BUILD_OPTIONS"] = "noopt"
    try:
        arm_programs.build(Path(packages), 0)
    finally:
        del os.environ["DEB_BUILD_OPTIONS"]


def make_library(path: Path, source: str, *options: str, compiler: str = "cc") -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    command = [compiler, "-shared", "-fPIC", "-nostdlib", "-o", path, "-xc", "-", "-xnone"]
    subprocess.run([*command, *options], input=source, text=True, check=True)


def make_old_root(root: Path, machine: Machine) -> None:
    """Red Hat's folder has glibc 2.34, libgcc, and libraries that weir must not take."""
    libraries = root / "usr/lib64"
    for folder in (libraries, root / "proc", root / "dev", root / "etc"):
        folder.mkdir(parents=True)
    for name in ("lib", "lib64"):
        (root / name).symlink_to("usr/lib64")
    for path in old_systems.glibc_folder(machine).iterdir():
        if GLIBC_FILES.fullmatch(path.name):
            shutil.copy(path, libraries)
    shutil.copy(conda.fetch(machine, "libgcc") / "lib/libgcc_s.so.1", libraries)
    for name in ("libstdc++.so.6", "libjansson.so.4", "libsnappy.so.1"):
        make_library(libraries / name, "", compiler=machine.tool("gcc"))
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n", "ascii")


def unpack_tarball(release: str, machine: Machine, root: Path) -> Path:
    [tarball] = Path(release).glob(f"weir-*-linux-{machine.name}.tar.gz")
    call("tar", "-xf", tarball, "-C", root)
    [top] = root.glob("weir-*")
    return top


def check_old_system(release: str, root: Path) -> Path:
    """Returns the tarball's folder."""
    make_old_root(root, X86)
    top = unpack_tarball(release, X86, root)
    output = call(*ALONE, "sh", "-euc", USE, "sh", root, f"/{top.name}/bin")
    expect({"apple", "pear"} <= set(output.splitlines()), "the events were not read", output)
    return top


def check_logins(top: Path, folder: Path, root: Path = Path("/")) -> None:
    """The tarball has no libcurl, so its server loads that of the system in `root`."""
    inside = ("unshare", "--mount", "sh", "-euc", INSIDE, "sh", str(root))
    env = {"WEIR_ADMIN_TOKEN": ADMIN_TOKEN}
    node = Server(str(folder), start=False, env=env, prefix=() if root == Path("/") else inside)
    node.program = f"/{top.relative_to(root)}/bin/weir-server"
    node.data = f"/{folder.relative_to(root)}/data"

    def weir(*words: str) -> str:
        program = str(top / "bin/weir")
        return node.weir(*words, program=program, env={"WEIR_TOKEN": ADMIN_TOKEN}).stdout

    with Provider(str(folder)) as provider:
        check_login(weir, node.start().port, provider, "--issuer-ca", provider.authority.file)
    node.stop()


def check_newer_libcurl(top: Path, folder: Path) -> None:
    """conda-forge's needs a newer OpenSSL than ours. Both are put into each system's folder."""
    root, prefix = top.parent, folder / "libcurl"
    call("micromamba", "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels",
         "--channel", "conda-forge", "libcurl", "openssl>=3.2,<4")  # fmt: skip
    libcurl = prefix / "lib/libcurl.so.4"
    expect("OPENSSL_3.2" in call("objdump", "-p", libcurl), "this libcurl is not newer")
    needed = [libcurl, *map(Path, re.findall(rf"=> ({prefix}/\S+)", call("ldd", libcurl)))]
    (folder / "node").mkdir()
    node = Server(str(folder / "node"))
    weir = ("unshare", "--mount", "sh", "-euc", INSIDE, "sh", root, f"/{top.name}/bin/weir")
    for name in ("usr/lib/x86_64-linux-gnu", "usr/lib64", "usr/lib"):
        (root / name).mkdir(parents=True, exist_ok=True)
        copies = [shutil.copy(path, root / name) for path in needed if "gcc_s" not in path.name]
        node.produce("/in", name)
        with Webhook() as hook:
            shutil.copy(hook.secret_file, root / "secret")
            options = ("-n", "/in", "--to", hook.url, "--secret-file", "/secret", "--once")
            call(*weir, "connect", "crm", "-H", f"127.0.0.1:{node.port}", *options)
            expect_equal([request.event["data"] for request in hook.requests], [name], "webhooks")
        check_logins(top, root / "logins" / name, root)
        for path in copies:
            os.remove(path)
    node.stop()


def check_library_path(top: Path, folder: Path) -> None:
    """A connector takes the library in LD_LIBRARY_PATH, although this system has its own."""
    make_library(folder / "librdkafka.so.1", "")
    node = Server(str(folder))
    url = f"kafka://127.0.0.1:{free_port()}/a"
    command = [top / "bin/weir", "connect", "k", "-n", "/a", "--to", url]
    env = {**node.client_env(), "LD_LIBRARY_PATH": str(folder)}
    ended = subprocess.run(command, env=env, capture_output=True, timeout=30, check=False)
    expect(b"librdkafka.so.1 lacks" in ended.stderr, "another library was loaded", ended)
    node.stop()


def use_emulated(top: Path, root: Path, page_size: int) -> None:
    emulator = [*ARM.emulator, "-L", str(root), "-p", str(page_size)]
    weir, port = [*emulator, str(top / "bin/weir")], str(free_port())
    (root / "weir.yaml").write_text("max_memory_mb: 64\n", "ascii")
    options = ["--data-dir", str(root / "data"), "--config", str(root / "weir.yaml"), "-p", port]
    server = Process([*emulator, str(top / "bin/weir-server"), *options])
    call(*weir, "produce", "-p", port, "--connect-timeout", "60s", "-n", "/a", "-d", "apple")
    read = call(*weir, "consume", "-p", port, "-n", "/a", "--output", "raw")
    expect_equal(read.strip(), "apple", "the event")
    server.popen.terminate()
    expect_equal(server.wait(30), 0, "the server's exit status")


def check_arm(release: str, root: Path) -> Path:
    """Returns the tarball's folder."""
    make_old_root(root, ARM)
    top = unpack_tarball(release, ARM, root)
    expect_equal(list(top.rglob("*fyaml*")), [], "files of libfyaml")
    command = [*ARM.emulator, "-L", str(root), str(top / "bin/weir"), "--version"]
    lacking = subprocess.run(command, capture_output=True, text=True, check=False)
    expect("libfyaml.so.0" in lacking.stderr, "the missing library is not named", lacking)
    debian = root.with_name("debian-arm")
    sysroot.unpack(ARM.debian, ["libfyaml0"], debian)
    shutil.copy(debian / "usr/lib" / ARM.triplet / "libfyaml.so.0", root / "usr/lib64")
    use_emulated(top, root, 4096)
    use_emulated(top, debian, 16384)  # in qemu, glibc 2.34 cannot load Debian's liblz4 with these
    return top


def make_arm_libfyaml(folder: Path) -> Path:
    """Debian's, changed to report a version that may be bundled."""
    sysroot.unpack(ARM.debian, ["libfyaml0"], folder / "debian")
    library = (folder / "debian/usr/lib" / ARM.triplet / "libfyaml.so.0").read_bytes()
    (folder / "lib").mkdir()
    (folder / "lib/libfyaml.so.0").write_bytes(library.replace(b"0.7.12\0", b"0.9.12\0"))
    (folder / "LICENSE").write_text("for tests only\n", "ascii")
    return folder


def check_arm_with_libfyaml(release: str, root: Path) -> Path:
    """Returns the tarball's folder."""
    make_old_root(root, ARM)
    top = unpack_tarball(release, ARM, root)
    expect(not (top / "README.md").exists(), "the tarball asks for libfyaml")
    use_emulated(top, root, 4096)
    return top


def check_units(release: str, folder: Path) -> None:
    [lines] = re.findall(r"```sh\n([^`]*-C /usr/local[^`]*)```", read_page("install.md"))
    folder.mkdir()
    output = call("unshare", "--mount", "sh", "-euc", INSTALL, "sh", folder, lines, cwd=release)
    programs = {line for line in output.splitlines() if line.startswith("/usr/")}
    some = {"/usr/local/bin/weir", "/usr/local/bin/weir-server", "/usr/local/share/weir/run-link"}
    expect(some < programs, "the programs of the units", programs)
    expect(all(path.startswith("/usr/local/") for path in programs), "other programs", programs)


def refusal_of_version(folder: Path, version: str) -> str:
    """Returns what the release says about a program that needs this symbol version."""
    top = folder / version
    top.mkdir()
    (top / "versions").write_text(f"{version} {{ global: novelty; }};", "ascii")
    make_library(top / "new.so", "void novelty(void) {}", f"-Wl,--version-script={top}/versions")
    source = "void novelty(void); void use(void) { novelty(); }"
    make_library(top / "lib/weir/server/libuser.so.1", source, str(top / "new.so"))
    try:
        old_systems.check_symbol_versions(top)
    except Refusal as refusal:
        return str(refusal)
    return ""
