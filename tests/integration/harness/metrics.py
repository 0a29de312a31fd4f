"""Reads the metrics of a node."""

import re

from harness.http_requests import ask
from harness.weir_test import expect, wait_until

SAMPLE = re.compile(r"([a-z_]+(?:\{.*\})?) ([0-9.]+)")


def parse(text):
    """Maps each series, written as in the text, to its value."""
    samples = {}
    for line in text.split("\n")[:-1]:
        if not line.startswith("#"):
            match = SAMPLE.fullmatch(line)
            expect(match and match[1] not in samples, "a malformed or repeated sample", line)
            samples[match[1]] = float(match[2])
    return samples


def scrape_text(node, headers=None):
    return ask(node, "GET", "/metrics", None, headers).body.decode()


def scrape(node, headers=None):
    return parse(scrape_text(node, headers))


def wait_for(node, expected, seconds=30):
    """Waits until one scrape has all these values, and returns that scrape."""
    last = {}

    def has_them():
        last.clear()
        last.update(scrape(node))
        return all(last.get(series) == value for series, value in expected.items())

    try:
        wait_until(has_them, "metrics", seconds)
    except AssertionError:
        expect(False, f"expected {expected}", {series: last.get(series) for series in expected})
    return last
