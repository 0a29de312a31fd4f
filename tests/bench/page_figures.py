"""Finds the part of docs/performance.md that a script writes."""

import re


def between_markers(script: str) -> re.Pattern[str]:
    """Never matches across another marker, so an empty or unclosed part cannot swallow the next."""
    start = f"<!-- tests/bench/{script} -->\n"
    return re.compile(f"(?<={start})(?:(?!<!--).)*(?=<!-- end -->)", re.DOTALL)
