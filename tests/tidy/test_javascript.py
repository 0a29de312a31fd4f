#!/usr/bin/env python3
"""ESLint and the type checker find nothing in the console, and the server embeds all of it."""

import os
import shutil
import subprocess
import sys

import tidy

CONSOLE = "server/frontend/http/console"
NOT_SERVED = {".eslintrc.json", "meson.build", "tsconfig.json", "types.js"}
BYTES_MAX = 200_000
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


def check(root):
    folder = os.path.join(root, CONSOLE)
    served = sorted(set(os.listdir(folder)) - NOT_SERVED)
    listed = tidy.read(folder, "meson.build")
    found = [f"meson.build does not list {name}" for name in served if f"'{name}'" not in listed]
    size = sum(os.path.getsize(os.path.join(folder, name)) for name in served)
    if size > BYTES_MAX:
        found.append(f"the console has {size} bytes, at most {BYTES_MAX}")
    return (
        found
        or run_tool(folder, "eslint", "--format", "unix", ".")
        or run_tool(folder, "tsc", "--project", ".")
    )


def console_with(source, listed="a.js"):
    files = {"a.js": source, "meson.build": f"files('{listed}')\n"}
    for name in (".eslintrc.json", "tsconfig.json"):
        files[name] = tidy.read(os.path.join(tidy.ROOT, CONSOLE), name)
    return {f"{CONSOLE}/{name}": text for name, text in files.items()}


BAD = [
    ("a file that is not embedded", console_with("", listed="b.js")),
    ("a console that is too large", console_with("\n" * (BYTES_MAX + 1))),
    ("text that becomes markup", console_with("document.body.innerHTML = location.hash;\n")),
    ("a wrong type", console_with('/** @type {number} */\nexport const a = "a";\n')),
]

if __name__ == "__main__":
    if not shutil.which("eslint") or not shutil.which("tsc"):
        print("1..0 # SKIP eslint or tsc is not installed")
        sys.exit(0)
    tidy.run("JavaScript", check, BAD)
