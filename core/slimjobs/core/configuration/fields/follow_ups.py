"""Reads the keys that name other jobs to start (`OnSuccess`, `OnFailure`, `GroupOf`), and checks these links."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain
from typing import Final, NamedTuple

from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.configuration.readers import checked_string, read_array
from slimjobs.core.json.tree import JsonLocation, printable
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.names import JOB_NAME_RULE, job_name

MAX_FOLLOW_UPS: Final = 10
"""The most follow-ups in each list.

The record that ends a run must stay small, since it is written even when the disk is nearly full.
"""

MAX_GROUP_JOBS: Final = 100

_read_target: Final = checked_string(
    lambda name: None if job_name(name) else f"'{printable(name)}' is not a valid job name: {JOB_NAME_RULE}"
)


class FollowUpError(NamedTuple):
    """What is wrong with the list `key` of the definition `job`."""

    job: str
    key: str
    text: str


def read_follow_ups(location: JsonLocation) -> tuple[str, ...] | None:
    """Names of jobs in lower case, each once."""
    return _read_names(location, MAX_FOLLOW_UPS, f"a job has at most {MAX_FOLLOW_UPS} follow-ups per outcome")


def read_group_of(location: JsonLocation) -> tuple[str, ...] | None:
    """Names of jobs in lower case, each once."""
    return _read_names(location, MAX_GROUP_JOBS, f"a group names at most {MAX_GROUP_JOBS} jobs")


def _read_names(location: JsonLocation, limit: int, too_many: str) -> tuple[str, ...] | None:
    names = tuple(name.lower() for name in read_array(location, _read_target) or ())
    if len(names) > limit:
        location.error(too_many)
    elif (twice := next((name for name in names if names.count(name) > 1), None)) is not None:
        location.error(f"'{twice}' is given twice (names are not case-sensitive)")
    else:
        return names
    return None


def follow_up_errors(definitions: Mapping[str, Definition], jobs: Iterable[str]) -> Iterator[FollowUpError]:
    """The errors in the follow-ups of these jobs. `definitions` has them and all possible targets."""

    def successors(job: str) -> Iterable[str]:
        return started_jobs(definitions[job]) if job in definitions else ()

    for job in jobs:
        parent = definitions[job]
        for key, targets in _links(parent).items():
            for target in targets:
                if target not in definitions:
                    yield FollowUpError(job, key, f"'{target}' is not defined{did_you_mean(target, definitions)}")
                elif path := shortest_path(successors, target, job):
                    links = "groups and follow-ups" if key == "GroupOf" else "follow-ups"
                    yield FollowUpError(job, key, f"{links} must not form a cycle: {' -> '.join((job, *path))}")
                elif error := visibility_error(parent, target, definitions[target]):
                    yield FollowUpError(job, key, error)
                elif key != "GroupOf" and (missing := _parameter_error(parent, target, definitions[target])):
                    yield FollowUpError(job, key, missing)


def _links(definition: Definition) -> dict[str, tuple[str, ...]]:
    return {"OnSuccess": definition.on_success, "OnFailure": definition.on_failure, "GroupOf": definition.group_of}


def started_jobs(definition: Definition) -> Iterable[str]:
    """The follow-ups and items of a job."""
    return chain(*_links(definition).values())


def _parameter_error(parent: Definition, name: str, target: Definition) -> str:
    """Why `target` would refuse every run that `parent` starts; empty if it would not."""
    declared = {each.name for each in parent.parameters}
    missing = ", ".join(each.name for each in target.parameters if each.required and each.name not in declared)
    return missing and f"'{name}' requires parameters that this job cannot pass on; declare them here too: {missing}"


def visibility_error(parent: Definition, name: str, target: Definition) -> str:
    """Why a run of `parent` may not start `target`; empty if it may."""
    if parent.visibility is Visibility.PRIVATE or target.visibility is Visibility.PUBLIC or target.allow_public_parents:
        return ""
    return (
        f"'{name}' is private, and external callers could start it through this public job; "
        f"to allow that, set AllowPublicParents to true in '{name}'"
    )


def shortest_path(successors: Callable[[str], Iterable[str]], start: str, end: str) -> list[str]:
    """A shortest chain of links from one job to another, including both ends; empty if there is none."""
    parents, pending = {start: ""}, deque([start])
    while pending and end not in parents:
        job = pending.popleft()
        for target in successors(job):
            if target not in parents:
                parents[target] = job
                pending.append(target)
    path = [end] if end in parents else []
    while path and path[-1] != start:
        path.append(parents[path[-1]])
    return path[::-1]
