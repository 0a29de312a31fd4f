"""Matches names against patterns, as a node does. See docs/concepts.md."""

import functools
import re

_TOKEN = re.compile(r"\*\*/?|\[!?\]?(?:\\.|[^\]\\])*\]|\\?.", re.DOTALL)
_RANGE = re.compile(r"\\?(.)(?:-\\?(.))?", re.DOTALL)
_NO_DOT = r"(?!\.)"
_PART = _NO_DOT + "[^/]*"
_WILDCARDS = {"**/": f"(?:{_PART}/)*", "**": f"{_PART}(?:/{_PART})*", "*": "[^/]*", "?": "[^/]"}


def matches(pattern: str, name: str) -> bool:
    """The pattern must be valid, and the name must not be one of weir's own."""
    return pattern in ("**", "/**/*") or bool(_compile(pattern).fullmatch(name))


def _class_of(token: str) -> str:
    negation = "^" if token[1] == "!" else ""
    ranges = _RANGE.findall(token[1 + len(negation) : -1])
    members = "".join(f"{re.escape(low)}-{re.escape(high or low)}" for low, high in ranges)
    return f"(?!/)[{negation}{members}]"


@functools.lru_cache(maxsize=256)
def _compile(pattern: str) -> re.Pattern[str]:
    tokens = _TOKEN.findall(pattern)
    expression = ""
    for before, token, after in zip(["/", *tokens], tokens, [*tokens[1:], ""]):
        wildcard = _class_of(token) if token[0] == "[" else _WILDCARDS.get(token)
        names_dot = token == "*" and after.endswith(".")
        if wildcard and before.endswith("/") and not token.startswith("**") and not names_dot:
            expression += _NO_DOT
        expression += wildcard or re.escape(token[-1])
    return re.compile(expression)
