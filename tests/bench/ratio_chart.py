"""Draws ratios as bars on a logarithmic axis, as SVG."""

import html
import math

Ratios = dict[str, dict[str, float]]  # by row, then by the other system

WIDTH, CENTRE, REACH = 860, 560, 190  # REACH is the length of the longest bar
BAR_HEIGHT, GAP = 16, 8
BETTER, WORSE = "#0969da", "#bc4c00"


def text(x: float, y: float, words: str, anchor: str = "start", weight: str = "normal") -> str:
    place = f'x="{x:.0f}" y="{y + 12:.0f}" text-anchor="{anchor}"'
    return f'<text {place} font-weight="{weight}">{html.escape(words.replace("`", ""))}</text>'


def bar(y: int, name: str, ratio: float, scale: float) -> str:
    """The label is on the free side of the axis."""
    length, label = max(1, abs(math.log(ratio)) * scale), f"{shown_ratio(ratio)} × {name}"
    size = f'y="{y + 2}" width="{length:.1f}" height="{BAR_HEIGHT - 4}"'
    if ratio >= 1:
        return f'<rect x="{CENTRE}" {size} fill="{BETTER}"/>' + text(CENTRE - 6, y, label, "end")
    return f'<rect x="{CENTRE - length:.1f}" {size} fill="{WORSE}"/>' + text(CENTRE + 6, y, label)


def shown_ratio(ratio: float) -> str:
    return f"{ratio:.{0 if ratio >= 10 else 1 if ratio >= 2 else 2}f}"


def draw(parts: dict[str, Ratios]) -> str:
    """The chart has its own background, because an image cannot see the theme of its page."""
    ratios = [ratio for part in parts.values() for row in part.values() for ratio in row.values()]
    scale = REACH / max(abs(math.log(ratio)) for ratio in (10, *ratios))
    shapes = [
        text(CENTRE - 6, 12, "← weir is worse", "end", "bold"),
        text(CENTRE + 6, 12, "weir is better → (logarithmic)", "start", "bold"),
    ]
    y = 24
    for title, rows in parts.items():
        shapes.append(text(16, y + GAP, title, weight="bold"))
        y += BAR_HEIGHT + 2 * GAP
        for row, others in rows.items():
            shapes.append(f'<path d="M16 {y - GAP // 2}H{WIDTH - 16}" stroke="#d8dee4"/>')
            shapes.append(text(16, y, row))
            for name, ratio in others.items():
                shapes.append(bar(y, name, ratio, scale))
                y += BAR_HEIGHT
            y += GAP
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" viewBox="0 0 {WIDTH} {y + GAP}"',
        'font-family="sans-serif" font-size="13" fill="#1f2328">',
        '<rect width="100%" height="100%" rx="8" fill="#f6f8fa"/>',
        *shapes,
        f'<path d="M{CENTRE} 12V{y}" stroke="#57606a"/></svg>\n',
    ])  # fmt: skip
