"""Finds the route of a request as Quart's URL map does, with one regular expression for each method.

The map takes several times as long, and leaves a reference cycle behind for each request. A test compares the two.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from slimjobs.http.routes.declaration import Route
from slimjobs.http.routes.table import ROUTES
from slimjobs.http.routes.triggers import triggers

RUN_SEGMENT: Final = re.compile("(?!(?:cancel|retry|delete)$)[^/]+")
"""The segment after `/runs`, unless it names an action on many runs. Those paths support only POST."""

FoundRoute = tuple[Route, Mapping[str, str]]
"""A route, and the values in the path."""


class _Matcher:
    """The routes of one method. Each is an alternative, with a group for each value and an empty one at its end."""

    def __init__(self, method: str) -> None:
        routes = [route for route in ROUTES if route.method == method]
        routes.sort(key=lambda route: [_is_value(segment) for segment in route.path.split("/")])  # fixed words win
        self._by_last_group: dict[int | None, tuple[Route, dict[str, int]]] = {}
        alternatives = []
        last_group = 0
        for route in routes:
            segments = route.path.split("/")[1:]
            names = [segment.strip("{}") for segment in segments if _is_value(segment)]
            groups = {name: number for number, name in enumerate(names, last_group + 1)}
            last_group += len(names) + 1
            self._by_last_group[last_group] = route, groups
            patterns = ["([^/]+)" if _is_value(segment) else re.escape(segment) for segment in segments]
            alternatives.append("/".join(patterns) + "/?()")
        self._pattern = re.compile("|".join(alternatives))

    def match(self, path: str) -> FoundRoute | None:
        found = self._pattern.fullmatch(path.lstrip("/"))
        if found is None:
            return None
        route, groups = self._by_last_group[found.lastindex]
        values = {name: found[number] for name, number in groups.items()}
        if route.path.startswith("/runs/{id}") and not RUN_SEGMENT.fullmatch(values["id"]):
            return None
        return route, values


def _is_value(segment: str) -> bool:
    return segment.startswith("{")


_MATCHERS: Final = {method: _Matcher(method) for method in {route.method for route in ROUTES if route.short}}


def find_route(method: str, path: str) -> FoundRoute | None:
    """The route that declares this method and path.

    None if there is none, if no short route has this method, or if the request's target is `*`.
    """
    matcher = _MATCHERS.get(method)
    if matcher is None or not path.startswith("/"):
        return None
    if method == "POST" and (trigger := triggers.match(path)) is not None:
        return trigger
    return matcher.match(path)
