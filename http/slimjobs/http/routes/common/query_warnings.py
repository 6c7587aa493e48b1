"""The `Warnings` of routes that ignore unknown query parameters. Release 0.1.0 accepts those, so they are no errors."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.json.tree import printable
from slimjobs.eventlog.plural import plural
from slimjobs.http.routes.parameters import MAX_UNKNOWN


def query_warnings(
    query: Mapping[str, Sequence[str]], body_keys: Mapping[str, str], known: Sequence[str] = ()
) -> tuple[str, ...]:
    """A warning for each unknown parameter, up to `MAX_UNKNOWN`. Values are left out: they may be confidential."""
    if not query:
        return ()
    unknown = [name for name in query if name not in known]
    warnings = []
    for name in unknown[:MAX_UNKNOWN]:
        if (key := body_keys.get(name.lower().partition("[")[0])) is not None:
            hint = f"; '{key}' belongs in the JSON body"
        else:
            hint = did_you_mean(name, known)
        warnings.append(f"the query parameter '{printable(name)}' was ignored{hint}")
    if len(unknown) > MAX_UNKNOWN:
        more = len(unknown) - MAX_UNKNOWN
        warnings.append(f"{more} further query {plural(more, 'parameter was', 'parameters were')} ignored")
    return tuple(warnings)
