"""A reload that does not fit leaves the previous configuration in force, until there is memory for it."""

import json

import pytest

from slimjobs.core.node.configuration import task
from slimjobs.core.node.configuration.source import ConfigurationSource
from slimjobs.core.node.memory.budget import MemoryBudget


@pytest.mark.parametrize(("padding", "fits"), [(1000, True), (300_000, False), (1_000_000, False)])
async def test_reload_while_memory_is_short(tmp_path, monkeypatch, padding, fits):
    monkeypatch.setattr(task, "FIRST_RETRY_SECONDS", 0)
    (file := tmp_path / "jobs.json").write_text("{}")
    source, memory = ConfigurationSource("", file), MemoryBudget(limit=1)
    source.load()
    memory.used = lambda: 0
    reloader = task.Reloader(memory, source)

    file.write_text(json.dumps({"Configurations": {"new": {"Command": ["true"]}}}).ljust(padding))
    assert await reloader.reload()
    assert ("new" in source.configuration.definitions) == fits
    assert [f"lacks the memory to load {file};" in str(each) for each in source.problems] == [True] * (not fits)

    memory.limit = 1 << 30
    assert await reloader.reload() != fits
    assert ("new" in source.configuration.definitions, source.problems, memory.reservations.total) == (True, (), 0)
    assert not await reloader.reload()
