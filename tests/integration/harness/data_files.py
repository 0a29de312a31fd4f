"""The files of a server's data directory, and damage to them."""

import os
import pathlib
import shutil


def files(folder, part, suffix):
    """The files of that kind in the data directory that hold anything, oldest first."""
    path = os.path.join(folder, "data", part)
    names = sorted(name for name in os.listdir(path) if name.endswith(suffix))
    paths = [os.path.join(path, name) for name in names]
    return [path for path in paths if os.path.getsize(path)]


def contents(folder):
    """Returns the bytes of every file below the folder. Begins anew if the node deletes a file."""
    for attempts_left in reversed(range(100)):
        try:
            paths = [path for path in pathlib.Path(folder).rglob("*") if not path.is_socket()]
            return [path.read_bytes() for path in paths if not path.is_dir()]
        except FileNotFoundError:
            if attempts_left == 0:
                raise


def found_in(texts, secrets):
    """Returns the random secrets of which any of the byte strings has a piece, compressed or not.

    Chunks and RocksDB's blocks both use LZ4, which only replaces repetitions within a block. So the
    first copy of random text in a block stays as it is. A chance repetition or the end of a block
    breaks only single pieces.
    """

    def is_found(secret):
        pieces = [secret[at : at + 16].encode() for at in range(0, min(len(secret) - 15, 128), 16)]
        return any(piece in text for piece in pieces for text in texts)

    return [secret for secret in secrets if is_found(secret)]


def copy_data(source, target):
    """A data directory without the socket that a node has there, which is no file to copy.

    A running node removes files that it needs no more: then the copy begins anew.
    """
    for attempts_left in reversed(range(10)):
        try:
            shutil.copytree(source, target, ignore=shutil.ignore_patterns("socket"))
            return
        except shutil.Error:
            if attempts_left == 0:
                raise
            shutil.rmtree(target)


def flip(path, part):
    """Flips one bit at that part of the file."""
    at = int(os.path.getsize(path) * part)
    with open(path, "r+b") as file:
        file.seek(at)
        byte = file.read(1)[0]
        file.seek(at)
        file.write(bytes([byte ^ 1]))


def revert(node, snapshot, *names):
    """A snapshot that is reverted below the file system leaves the stamp as it is."""
    for name in names:
        path = os.path.join(node.data, name)
        shutil.rmtree(path) if os.path.isdir(path) else os.remove(path)
        source = os.path.join(snapshot, name)
        shutil.copytree(source, path) if os.path.isdir(source) else shutil.copy2(source, path)
