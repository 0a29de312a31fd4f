"""Looks into opaque cursors, for tests that check which events a position covers."""

import base64
from collections.abc import Iterator

HEAD_BYTES = 5  # the cluster's mark, and a check


def numbers_of(data: bytes) -> Iterator[int]:
    number = shift = 0
    for byte in data:
        number |= (byte & 0x7F) << shift
        shift += 7
        if byte < 0x80:
            yield number
            number = shift = 0


def bare(cursor: str) -> str:
    """Returns the position as "@1042.1,998.2". The text of a node of any release will do."""
    if cursor.startswith("@"):
        return cursor
    numbers = numbers_of(base64.urlsafe_b64decode(cursor[1:])[HEAD_BYTES:])
    highest, count = next(numbers), next(numbers)
    actor, entries = 0, []
    for _ in range(count):
        actor += next(numbers)
        entries.append(f"{highest - next(numbers)}.{actor}")
    return "@" + ",".join(entries)
