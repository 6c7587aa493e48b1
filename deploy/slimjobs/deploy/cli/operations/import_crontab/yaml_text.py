"""Prints an imported crontab as YAML. PyYAML quotes the values, but cannot write comments."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterable, Iterator

import yaml

from slimjobs.deploy.cli.operations.import_crontab.conversion import Conversion
from slimjobs.deploy.cli.operations.import_crontab.job import Assignment, ImportedJob
from slimjobs.deploy.streams import printable


def yaml_lines(conversion: Conversion) -> Iterator[str]:
    """The configuration. Jobs with the same variables share them through an anchor."""
    comments = dict(conversion.comments)
    anchors: dict[tuple[Assignment, ...], str] = {}
    for job in conversion.jobs.values():
        if job.variables not in anchors:
            anchors[job.variables] = f"cron-{len(anchors) + 1}" if anchors else "cron"
            yield from _shared_keys(anchors[job.variables], job, comments)
    comments |= conversion.commented_out
    remaining = deque(sorted(comments))
    yield "Configurations:" if conversion.jobs else "Configurations: {}"
    for name, job in conversion.jobs.items():
        while remaining and remaining[0] < job.line:
            yield from _commented("  ", comments[remaining.popleft()])
        yield f"  {_scalar(name)}:"
        yield from _commented("    ", (f" adapted: {change}" for change in job.changes))
        yield f"    <<: *{anchors[job.variables]}"
        yield f"    Command: [{', '.join(map(_scalar, job.command))}]"
        if job.slots > 1:
            yield f"    NumberParallelJob: {job.slots}"
    for line in remaining:
        yield from _commented("  ", comments[line])
    if conversion.jobs:
        yield from ("", "Schedules:")
    for name, job in conversion.jobs.items():
        policy = ", ConcurrencyPolicy: Forbid" if job.forbids_overlap else ""
        yield f"  {_scalar(name)}: [{{Schedule: {_scalar(job.schedule)}, TimeZone: {_scalar(job.zone)}{policy}}}]"


def _shared_keys(anchor: str, job: ImportedJob, comments: dict[int, list[str]]) -> Iterator[str]:
    """The block for an anchor. It takes the comments directly above its variables out of `comments`."""
    yield f"x-{anchor}: &{anchor}"
    yield "  BackoffLimit: 0"
    yield f"  WorkingDirectory: {_scalar(job.directory)}"
    yield "  Environments:"
    for name, value, line, change in job.variables:
        if change is not None:
            yield from _commented("    ", [f" adapted: {change}"])
        if line is not None:
            first = line
            while first - 1 in comments:
                first -= 1
            for above in range(first, line):
                yield from _commented("    ", comments.pop(above))
        yield f"    - {{name: {_scalar(name)}, value: {_scalar(value)}}}"
    yield ""


def _commented(indent: str, texts: Iterable[str]) -> Iterator[str]:
    """Control characters are escaped, since YAML forbids some of them and ends a comment at others."""
    return (f"{indent}#{printable(text.expandtabs().rstrip())}" for text in texts)


def _scalar(text: str) -> str:
    """The text on one line, quoted so that it can stand inside brackets."""
    style = '"' if not text.isprintable() else "'" if " " in text else None
    dumped: str = yaml.safe_dump(
        [text], default_style=style, default_flow_style=True, allow_unicode=True, width=math.inf
    )
    return dumped.removeprefix("[").removesuffix("]\n")
