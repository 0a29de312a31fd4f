"""Matches names against patterns, as a node does from format 5 on. See docs/concepts.md."""

import functools
import re

_TOKEN = re.compile(r"\*\*/?|\[!?\]?(?:\\.|[^\]\\])*\]|\\?.", re.DOTALL)
_RANGE = re.compile(r"\\?(.)(?:-\\?(.))?", re.DOTALL)
_WILDCARDS = {"**/": "(?:[^/]*/)*", "**": ".*", "*": "[^/]*", "?": "[^/]"}


def matches(pattern: str, name: str) -> bool:
    """The pattern must be valid, and the name must not be weir's own or below /.links."""
    return pattern in ("**", "/**/*") or bool(_compile(pattern).fullmatch(name))


def _class_of(token: str) -> str:
    negation = "^" if token[1] == "!" else ""
    ranges = _RANGE.findall(token[1 + len(negation) : -1])
    members = "".join(f"{re.escape(low)}-{re.escape(high or low)}" for low, high in ranges)
    return f"(?!/)[{negation}{members}]"


@functools.lru_cache(maxsize=256)
def _compile(pattern: str) -> re.Pattern[str]:
    pieces = (
        _class_of(token) if token[0] == "[" else _WILDCARDS.get(token, re.escape(token[-1]))
        for token in _TOKEN.findall(pattern)
    )
    return re.compile("".join(pieces), re.DOTALL)
