#!/usr/bin/env python3
"""ESLint and the type checker pass the console and the package; the server embeds the console."""

import os
import shutil
import subprocess
import sys

import tidy

CONSOLE = "server/frontend/http/console"
PACKAGE = "clients/js"
NOT_SERVED = {".eslintrc.json", "meson.build", "tsconfig.json", "types.js"}
BYTES_MAX = 210_000
# Debian's ESLint finds its modules here, also under a Node.js that is not from Debian.
ENVIRONMENT = {"NODE_PATH": "/usr/share/nodejs", **os.environ}


def run_tool(folder, *command):
    result = subprocess.run(
        command,
        cwd=folder,
        env=ENVIRONMENT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=100,
        check=False,
    )
    return (result.stdout + result.stderr).splitlines() if result.returncode else []


def lint(folder):
    found = run_tool(folder, "eslint", "--format", "unix", ".")
    return found or run_tool(folder, "tsc", "--project", ".")


def check_console(root):
    folder = os.path.join(root, CONSOLE)
    served = sorted(set(os.listdir(folder)) - NOT_SERVED)
    listed = tidy.read(folder, "meson.build")
    found = [f"meson.build does not list {name}" for name in served if f"'{name}'" not in listed]
    size = sum(os.path.getsize(os.path.join(folder, name)) for name in served)
    if size > BYTES_MAX:
        found.append(f"the console has {size} bytes, at most {BYTES_MAX}")
    return found or lint(folder)


def check(root):
    """A sample has either the console or the package."""
    found = []
    if root == tidy.ROOT or os.path.exists(os.path.join(root, CONSOLE, "meson.build")):
        found += check_console(root)
    if root == tidy.ROOT or os.path.exists(os.path.join(root, PACKAGE)):
        found += lint(os.path.join(root, PACKAGE))
    return found


def console_with(source, listed="a.js"):
    files = {"a.js": source, "meson.build": f"files('{listed}')\n"}
    for name in (".eslintrc.json", "tsconfig.json"):
        files[name] = tidy.read(os.path.join(tidy.ROOT, CONSOLE), name)
    return {f"{CONSOLE}/{name}": text for name, text in files.items()}


def package_with(name, addition):
    paths = [f"{PACKAGE}/{path}" for path in tidy.files(os.path.join(tidy.ROOT, PACKAGE))]
    files = {path: tidy.read(tidy.ROOT, path) for path in [*paths, f"{CONSOLE}/.eslintrc.json"]}
    files[f"{PACKAGE}/{name}"] += addition
    return files


BAD = [
    ("a file that is not embedded", console_with("", listed="b.js")),
    ("a console that is too large", console_with("\n" * (BYTES_MAX + 1))),
    ("text that becomes markup", console_with("document.body.innerHTML = location.hash;\n")),
    ("a wrong type", console_with('/** @type {number} */\nexport const a = "a";\n')),
    ("a package that logs", package_with("src/index.js", "console.log();\n")),
    ("a declaration without code", package_with("index.d.ts", "export const a: number;\n")),
]

if __name__ == "__main__":
    if not shutil.which("eslint") or not shutil.which("tsc"):
        print("1..0 # SKIP eslint or tsc is not installed")
        sys.exit(0)
    tidy.run("JavaScript", check, BAD)
