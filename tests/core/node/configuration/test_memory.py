"""A reload that does not fit leaves the previous configuration in force, until there is memory for it."""

import gc
import json
import tracemalloc

import pytest

from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.core.json.yaml_document import YamlDocument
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


def scheduled_jobs(count, word="hello"):
    jobs = {f"job-{each}": {"Command": ["echo", "hello" if each else word]} for each in range(count)}
    return json.dumps({"Configurations": jobs, "Schedules": {name: [{"Schedule": "* * * * *"}] for name in jobs}})


def test_change_of_one_word_reserves_little_and_keeps_the_other_jobs(tmp_path):
    (file := tmp_path / "jobs.json").write_text(scheduled_jobs(100))
    source, sizes = ConfigurationSource("", file), []
    source.load(lambda _, size: sizes.append(size))
    before, first_proposal = source.configuration, sizes[-1]
    file.write_text(scheduled_jobs(100, "bye"))
    assert source.reload(lambda _, size: sizes.append(size))

    after = source.configuration
    assert [name for name, each in after.definitions.items() if each is not before.definitions[name]] == ["job-0"]
    assert after.definitions["job-0"].command == ("echo", "bye")
    assert all(each is before.schedules[name] for name, each in after.schedules.items())
    assert sizes[-1] < 100 * 2000 < 100 * 4000 < first_proposal


@pytest.mark.parametrize("parse", [RelaxedDocument, YamlDocument])
def test_parsed_text_takes_little_memory_for_each_value(parse):
    text = scheduled_jobs(200)
    tracemalloc.start()
    try:
        document = parse(text)
        gc.collect()
        size, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert (document.problems, document.values) == ([], 200 * 7 + 3)
    assert size / document.values < 130
