"""Errors and warnings stay short, however long the keys, names and values of a configuration are."""

import json
import re

import pytest

from slimjobs.core.configuration.advice.job_warnings import configuration_warnings
from slimjobs.core.configuration.document.jobs import read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.json.tree import to_builtins
from slimjobs.core.node.configuration.files import advice_about
from tests.support.documents import BLOCK, REPOSITORY, read

LONG = {"letters": "k" * 20_000, "invisible": "\u200b" * 20_000}
MAX_MESSAGE = 2_000


def messages_about(text):
    result = read_texts([ConfigurationText(text, may_be_yaml=True)])
    if result.configuration is None:
        return [str(each) for each in result.problems]
    warnings = (each for kind in OrchestratorKind for each in configuration_warnings(result.configuration, kind))
    return [*advice_about(None, result), *(each.text for each in warnings)]


@pytest.mark.parametrize("key", LONG.values(), ids=LONG)
@pytest.mark.parametrize("depth", [1, 60])
def test_errors_below_long_keys_keep_the_end_of_their_path(key, depth):
    text = f'{{"{key[: len(key) // depth]}": ' * depth + '{"a": 0, "a": 0}' + "}" * depth
    messages = messages_about(text)
    assert max(map(len, messages)) < MAX_MESSAGE
    assert re.search(r"\.a \(line 1, column \d+\): the key is given twice", messages[-1])


def test_long_message_keeps_its_beginning_and_its_advice():
    document = ConfigurationText("{}").parse()
    document.root.error(f"the name {LONG['letters']} is unknown; remove it")
    assert re.fullmatch(r"the name k{100,1000}\.\.\.k{100,1000} is unknown; remove it", document.problems[0].text)


def test_shortening_does_not_uncover_the_end_of_a_secret():
    document = ConfigurationText("{}").parse()
    document.root.error(f"{'x' * 600} https://host/{'secret' * 1000}")
    assert "secret" not in document.problems[0].text


def configurations_in_the_manual():
    for page in sorted(REPOSITORY.glob("docs/**/*.md")):
        for block in BLOCK.finditer(read(page)):
            if re.search(r'(?m)^(\{\s*")?(Configurations|Schedules|Pools|Webhooks|Dependencies)"?:', block["text"]):
                yield to_builtins(ConfigurationText(block["text"], may_be_yaml=True).parse().root.typed().value)


def lengthened(value, suffix, place=()):
    """Copies of a value, each with the suffix after another key or scalar, and the place of that change."""
    if isinstance(value, dict):
        for key, member in value.items():
            others = {name: each for name, each in value.items() if name != key}
            inner = (*place, "NAME" if len(place) == 1 else key)
            yield (*inner, "key"), others | {key + suffix: member}
            yield from ((at, others | {key: each}) for at, each in lengthened(member, suffix, inner))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from (
                (at, [*value[:index], each, *value[index + 1 :]]) for at, each in lengthened(item, suffix, place)
            )
    else:
        yield place, f"{value}{suffix}"


@pytest.mark.slow
@pytest.mark.parametrize("suffix", LONG.values(), ids=LONG)
def test_no_key_or_value_of_the_manual_makes_a_long_message(suffix):
    changed = {}
    for configuration in configurations_in_the_manual():
        changed |= lengthened(configuration, suffix)
    assert len(changed) > 100
    too_long = [
        message[:100]
        for configuration in changed.values()
        for message in messages_about(json.dumps(configuration, ensure_ascii=False))
        if len(message) > MAX_MESSAGE
    ]
    assert too_long == []
