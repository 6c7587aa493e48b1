"""A reload that does not fit leaves the previous configuration in force, until there is memory for it."""

import gc
import json
import tracemalloc
from itertools import pairwise
from typing import NamedTuple

import pytest

from slimjobs.core.configuration.document.texts import ConfigurationText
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


def test_node_keeps_only_the_first_warnings(monkeypatch):
    monkeypatch.setattr("slimjobs.core.node.configuration.source.MAX_WARNINGS", 10)
    minutes = ",".join(f"{minute}/90" for minute in range(40))  # each gets a warning, which quotes the whole expression
    source = ConfigurationSource(json.dumps({"Schedules": {"report": [{"Schedule": f"{minutes} * * * *"}]}}))
    source.load()
    *kept, last = (each.text for each in source.warnings)
    assert ["means only minute" in each for each in kept] == [True] * 10
    assert last == "there are further warnings; 'slimjobs check' lists all"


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


class Step(NamedTuple):
    used: int
    peak_before: int
    reserved: int


def steps_of_parsing(value):
    """The memory at each reservation for this value's JSON. The last one is for reading the parsed values."""
    text = ConfigurationText(json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode())
    steps = []

    def reserve(name, size):
        steps.append(Step(*tracemalloc.get_traced_memory(), size))
        tracemalloc.reset_peak()

    tracemalloc.start()
    try:
        document = text.parse(reserve)
    finally:
        tracemalloc.stop()
    assert document.problems == []
    return steps


NAMES = [f"{each:x}" for each in range(21_850)]  # a dictionary doubles just before it has this many keys
DENSE = {
    "strings": lambda: {"a": NAMES},
    "numbers": lambda: [10] * len(NAMES),
    "arrays": lambda: [[[10]]] * len(NAMES),
    "objects": lambda: [{}] * len(NAMES),
    "wide strings": lambda: {"a": [f"{name}😀" for name in NAMES]},
    "keys of strings": lambda: {name: f"{name}." for name in NAMES},
    "keys of numbers": lambda: dict.fromkeys(NAMES, 10),
    "keys of objects": lambda: {name: {} for name in NAMES},
    "strings between objects": lambda: {"a": [each for name in NAMES for each in (name, {})]},
    "keys between objects": lambda: {name: f"{name}." if at % 20 else {} for at, name in enumerate(NAMES)},
    "numbers after objects": lambda: [{}] * 1000 + [10] * len(NAMES),
}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("shape", DENSE)
def test_no_step_of_the_parser_takes_more_than_it_has_reserved(shape):
    for step, following in pairwise(steps_of_parsing(DENSE[shape]())):
        assert following.peak_before - step.used <= step.reserved


@pytest.mark.slow
def test_parsing_small_jobs_needs_less_free_memory_than_reading_them():
    def job(number):
        variables = [{"name": f"V{each}", "value": f"value-{number}-{each}"} for each in range(5)]
        return {"Command": ["/bin/true", f"--customer={number}"], "Environments": variables}

    *parsing, reading = steps_of_parsing({"Configurations": {f"job-{number}": job(number) for number in range(2000)}})
    assert max(step.used + step.reserved for step in parsing) < reading.used + reading.reserved
