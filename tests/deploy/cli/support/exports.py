"""Reads the line with which an export ends on stderr."""

import re

_SUMMARY = re.compile(
    r"exported (?P<count>\d+) (runs?|changes?)( in (?P<rows>\d+) rows)?(?P<incomplete> \(incomplete\))?; "
    r"filters: (?P<filters>.+); covers: (?P<covers>.+); source: (?P<source>.+); signatures: (?P<signatures>.+); "
    r"caller sees: (?P<sees>.+)"
)


def split_summary(stderr):
    """The earlier lines without their prefix, and the parts of the last line by name."""
    *notes, last = (line.removeprefix("slimjobs: ") for line in stderr.splitlines())
    summary = _SUMMARY.fullmatch(last)
    assert summary, stderr
    return notes, summary.groupdict()
