"""Definitions in the history: their changes, the versions that runs refer to, and when dependencies were ready."""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events import cluster
from slimjobs.projections.history.mapping import Located, RowMapper, Rules, is_private, seq_of
from slimjobs.projections.history.rows import StoredDependency
from slimjobs.projections.history.views import ChangeTopic


def _change(mapper: RowMapper, located: Located, event: cluster.DefinitionDeclared | cluster.DefinitionRemoved) -> None:
    topic, name, index = ChangeTopic.DEFINITION, event.name, located[0]
    before, is_unknown = mapper.previous(topic, name, index)
    after = event if isinstance(event, cluster.DefinitionDeclared) else None
    mapper.set_current(topic, name, index, after, private=mapper.is_job_private(name, index))
    if after is None:
        mapper.progress.last_ended.pop(name, None)
    else:
        mapper.rows.definitions[after.number] = after
    if isinstance(before, cluster.DefinitionDeclared):
        mapper.rows.replaced[before.number] = seq_of(located)
    private = is_unknown or any(is_private(each) for each in (before, after) if each is not None)
    mapper.add_change(located, topic, name, job=name, before=before, after=after, private=private, partial=is_unknown)


def add_dependency(mapper: RowMapper, located: Located, event: cluster.DependencyChanged) -> None:
    """Store that a dependency became ready or unready, to explain the waits of runs."""
    mapper.rows.dependencies.append(StoredDependency(seq_of(located), located[2].at, event))


RULES: Final[Rules] = {
    cluster.DefinitionDeclared: _change,
    cluster.DefinitionRemoved: _change,
    cluster.DependencyChanged: add_dependency,
    cluster.DependencyWoken: None,
    cluster.DependencyReleased: None,
    cluster.DiscoveryRefused: None,
}
