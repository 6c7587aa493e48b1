"""A configuration in YAML: its types, anchors and errors, and that it means the same as in JSON or several files."""

import json

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.configuration.document.jobs import BLANK, MISNAMED_YAML, read_configuration, read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.decide.definitions import decide_configuration
from slimjobs.core.json import yaml_document
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.node.configuration.task import proposal
from slimjobs.eventlog.events.levels import encode
from slimjobs.projections.state import State

JOB = "Configurations:\n  job:\n    "
SCRIPT = JOB + "Command:\n      - sh\n      - |\n        echo é # one\n        \techo two\n"
TRAPS = ["no", "On", "0755", "1.10", "22:30", "1e3", "0x1F", "1_000", "2030-01-31", "True", ".inf", "=", "<<"]


@pytest.fixture(params=["CBaseLoader", "BaseLoader"])
def either_parser(request, monkeypatch):
    """PyYAML can be installed without libyaml."""
    monkeypatch.setattr(yaml_document, "_LOADER", getattr(yaml, request.param))


def read(*contents):
    return read_texts([ConfigurationText(each, f"{at}.yaml", may_be_yaml=True) for at, each in enumerate(contents, 1)])


def job(text):
    result = read(text)
    assert result.problems == ()
    return result.configuration.definitions["job"]


def test_key_decides_the_type(either_parser):
    keys = f"Args: [{', '.join(TRAPS)}], Image: 1.10, KeepResult: yes, BackoffLimit: 010, MaxPriority: 2.0, Pool: ~"
    found = job(f"{JOB}{{{keys}, Notify: [{{Webhook: no, On: [Succeeded]}}]}}\nWebhooks: {{no: {{UrlFile: 1}}}}")
    assert found.args == tuple(TRAPS)
    assert (found.image, found.keep_result, found.backoff_limit, found.max_priority) == ("1.10", True, 10, 2)
    assert (found.pool, found.notify[0].on) == (None, ("Succeeded",))


def test_objects_of_kubernetes_have_the_types_of_kubectl():
    words = "no, y, 'no', 0755, 0o17, 089, 1.10, 1e3, -0x1F, 1_000, 22:30, 2030-01-31, 500m, nO"
    found = job(f"{JOB}Args: &words [{words}]\n    PodTemplate: {{a: *words}}")
    expected = b'[false,true,"no",493,15,89,1.1,1000,-31,1000,"22:30","2030-01-31","500m","nO"]'
    assert (found.pod_template, found.args[3]) == (b'{"a":%b}' % expected, "0755")
    assert b"[42]" in job(JOB + "PodFailurePolicy: {rules: [{onExitCodes: {values: [42]}}]}").pod_failure_policy


def test_own_keys_win_over_merged_ones_and_earlier_over_later():
    shared = "$schema: a\nx-a: &a {Image: a, Args: [a]}\nx-b: &b {<<: *a, Args: [b], Command: [b]}\n"
    found = job(f"{shared}{JOB}Image: own\n    <<: [*a, *b]")
    assert (found.image, found.args, found.command) == ("own", ("a",), ("b",))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("frame", ["{}", "---\n{}", "# jobs\n---\n{}---\n"])
def test_way_of_saving_changes_nothing(encoding, newline, frame):
    def saved(text):
        return frame.format(text).replace("\n", newline).encode(encoding)

    assert job(saved(SCRIPT)).command == ("sh", "echo é # one\n\techo two\n")
    [problem] = read(saved(SCRIPT + "    Imge: a\n")).problems
    assert (problem.line, problem.column) == (8 + frame.partition("{")[0].count("\n"), 5)


@pytest.mark.parametrize(
    ("text", "line", "column", "words"),
    [
        ("Schedules:\n  job:\n    - Schedule: */5 * * * * # often", 3, 17, 'write "*/5 * * * *"'),
        ("Schedules:\n  job: [{Schedule: * 1,2 * * *, Args: []}]", 2, 20, 'write "* 1,2 * * *"'),
        ("Schedules:\n  job:\n    - Schedule: @daily", 3, 17, 'write "@daily"'),
        ("Configurations:\n\tjob: {}", 2, 1, "tab here; write spaces"),
        (JOB + "Image: a\n\tArgs: []", 4, 1, "tab here; write spaces"),
        (JOB + "Args: []\n\t\n   \tImage: a", 5, 4, "tab here; write spaces"),
        (JOB + "Args: []\n\t\n    Imge: a", 5, 5, "did you mean 'Image'"),
        (JOB + "Environments:\n      name: A\n      value: b", 4, 7, "write '- name: ...'"),
        (JOB + "Environments: {A: x,y}", 3, 19, "variable number 2 has no value"),
        (JOB + "Environments: {A: {file: /a}}", 3, 23, "needs the array form"),
        (JOB + "Environments: {A=b: c}", 3, 25, "contain '='"),
        (JOB + "Image: a\n    Image: b", 4, 5, "already in line 3; join"),
        (JOB + "<<: {}\n    <<: {}", 4, 5, "write '<<: [*first, *second]'"),
        (JOB + "<<: defaults", 3, 9, "'<<: *defaults'"),
        (JOB + "Args: [😀, *.csv]", 3, 15, "begins with '*' in quotes"),
        (JOB + "Args: &a [*a]", 3, 15, "unknown alias"),
        (JOB + "Args: [cd, ~]", 3, 16, "put null, ~"),
        (JOB + "Args: [echo a: b]", 3, 12, "in quotes if it contains ': '"),
        (JOB + "Description: owner: data", 3, 23, "contains ': ' in quotes"),
        (JOB + "Image:\xa0a\n    Pool: b", 4, 9, "line 3 has <U+00A0 NO-BREAK SPACE>"),
        (JOB + "Args: !include a.yaml", 3, 11, "tags and includes are not supported"),
        (JOB + "Image: {{ .Values.image }}", 3, 13, "templates are not supported"),
        (JOB + "Image: a\0", 3, 13, "does not allow the character <U+0000>"),
        (JOB + "Description: " + "é" * 1001, 3, 18, "at most 1000 characters"),
        (JOB + "OnSuccess: [jab]", 3, 16, "'jab' is not defined"),
        ("x-a: &a\n  Imge: a\n" + JOB + "<<: *a", 2, 3, "did you mean 'Image'"),
        ("Pools: {}\n---\nPools: {}", 3, 1, "a second document"),
        ('{"Pools": {} "Schedules": {}}', 1, 14, "Expecting ','"),
        ("# nothing yet\n---\n", 0, 0, BLANK),
    ],
    ids=lambda value: str(value)[-30:],
)
def test_error_has_its_place_and_says_what_to_write(either_parser, text, line, column, words):
    [problem] = read(text).problems
    assert (problem.file, problem.line, problem.column, words in problem.text) == ("1.yaml", line, column, True), (
        problem
    )


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("text", "args"),
    [
        ("Image: é\n\t\n \t# note\n    Args:\t['a\tb']\t# c\n\t", ("a\tb",)),
        ("Args:\n    -\ta\n    -\n      \tb", ("a", "b")),
        ("Args: [\n\ta,\n\tb\n\t]", ("a", "b")),
        ("Args:\n\t\n    - |\n      a\n      \t\n      \t# b\n      -\tc\n", ("a\n\t\n\t# b\n-\tc\n",)),
        ("Args:\n\t\n    - | # c\n\n      \ta\n      b\n    - >-\n      \tc\n      d", ("\n\ta\nb\n", "\tc\nd")),
    ],
)
def test_tabs_separate_tokens_and_stay_in_values(either_parser, newline, text, args):
    assert job((JOB + text).replace("\n", newline)).args == args


def test_variables_may_be_a_mapping():
    array = "[{name: NAME, value: no}, {name: B, value: 1.10}, {name: A}]"
    assert job(JOB + "Environments: {NAME: no, B: 1.10, A: ''}") == job(f"{JOB}Environments: {array}")


def test_only_schedule_may_be_commented_out():
    assert read("Schedules:\n  job:\n  # - Schedule: '@daily'").configuration.schedules == {}


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("AllowedOverrides:\n    # - Args", "callers may override nothing"),
        ("Pool: # later\n    Args: []\n\t\n", "has no value; give it one"),
        ("Environments: [{name: A, value: #hunter2\n      }]", "has no value"),
        ("Description: #hunter2", "'#' begins a comment"),
        ("Args: [--keep=hunter2,b]", "the comma ends this entry"),
        ("Args: [cut, -f, 1,2]", "the comma ends this entry"),
    ],
)
def test_advice_has_its_place_and_quotes_no_value(either_parser, text, words):
    [advice] = read(JOB + text).advice
    assert (advice.file, advice.line, words in advice.text, "hunter2" in str(advice)) == ("1.yaml", 3, True, False)


@pytest.mark.parametrize("text", ["Pool: ~", "Description: ''", "Args: [ls,-l,a]", "Args: ['-k=a,b',c, -k=a, b,]"])
def test_deliberate_forms_get_no_advice(text):
    result = read(JOB + text)
    assert (result.problems, result.advice) == ((), ())


def test_json_stays_json_and_yaml_needs_its_name():
    assert job('{\t"Configurations": {"job": {"Args": ["\\ud83d\\ude00"], // a\n}}}').args == ("😀",)
    assert [each.text for each in read_configuration(SCRIPT).problems] == [MISNAMED_YAML]


def aliases(levels, template):
    return "x-0: &a0 {a: b}\n" + "".join(
        f"x-{n + 1}: &a{n + 1} {template.replace('*', f'*a{n}')}\n" for n in range(levels)
    )


@pytest.mark.parametrize(
    ("texts", "words"),
    [
        ([aliases(50, "[*, *, *]")], "more than 4194304 characters"),
        ([aliases(50, "{<<: [*, *]}")], "more than 4194304 characters"),
        ([aliases(14, "[*, *]")] * 100, "more than 4194304 characters"),
        ([aliases(100, "[*]")], "nested deeper than 64"),
        (["x-a: " + "[" * 100_000], "nested deeper than 64"),
        (["\t\nx-a: " + "[" * 100], "nested deeper than 64"),
        (["- " * 100_000], "nested deeper than 64"),
    ],
)
def test_expansion_and_depth_are_bounded(texts, words):
    [problem] = read(*texts).problems
    assert words in problem.text


def test_names_are_checked_across_files():
    [problem] = read(JOB + "{}", "Configurations:\n  JOB: {}").problems
    assert str(problem).startswith("2.yaml: $.Configurations.JOB (line 2, column 3): this name is also declared in 1.")
    cycle = read(JOB + "OnSuccess: [next]", "Configurations: {next: {OnSuccess: [job]}}").problems
    assert [(each.file, "cycle" in each.text) for each in cycle] == [("1.yaml", True), ("2.yaml", True)]
    assert [each.file for each in read(JOB + "Pool: db", "Pools: {db: ").problems] == ["2.yaml"]
    [problem] = read(*(f"Webhooks: {{w{n}: {{UrlFile: a}}}}" for n in range(17))).problems
    assert "at most 16 webhooks" in problem.text


@given(st.lists(st.sampled_from([*"[]{}:,-?|>&*!%@#'\"\\\t\n é\ufeff", "<<: ", "&a ", "*a", ": ", "Args", "---"])))
def test_any_text_gives_a_configuration_or_problems(pieces):
    for start in ("", JOB):
        result = read(start + "".join(pieces))
        assert (result.configuration is None) == bool(result.problems)


TEXTS = st.sampled_from([*TRAPS, "null", "~", "", "a: b", "*", "a\n  b\n"]) | st.text(
    st.characters(exclude_categories=["Cs"], exclude_characters="\0"), max_size=8
)
OVERRIDES = {
    "Args": st.lists(TEXTS | st.integers() | st.booleans(), max_size=3),
    "Environments": TEXTS.map(lambda text: [{"name": "NO", "value": text}]),
    "BackoffLimit": st.none() | st.integers(0, 9),
    "Resources": st.sampled_from([1, 0.5, "100m"]).map(lambda cpu: {"Limits": {"memory": "1Gi", "cpu": cpu}}),
}
JOBS = st.fixed_dictionaries(
    {},
    optional=OVERRIDES
    | {
        "Description": TEXTS,
        "KeepResult": st.booleans(),
        "Pool": st.just("on"),
        "OnSuccess": st.just(["1.10"]),
        "Notify": st.just([{"Webhook": "off", "On": ["Failed"], "OutputLines": 3}]),
        "Parameters": TEXTS.map(lambda text: {"Y": {"Default": text}, "N": {"Type": "boolean", "Default": False}}),
        "PodTemplate": st.dictionaries(
            st.sampled_from("abc"), st.sampled_from([None, True, 493, 0.5, "500m", "22:30"])
        ),
    },
)
SCHEDULES = st.fixed_dictionaries({"Schedule": st.sampled_from(["*/5 * * * *", "@daily"])}, optional=OVERRIDES)
NAMES = st.sampled_from(["Default", "no", "null", "007", "export"])
CONFIGURATIONS = st.fixed_dictionaries(
    {
        "Configurations": st.dictionaries(NAMES, JOBS).map(lambda jobs: jobs | {"1.10": {}}),
        "Schedules": st.dictionaries(NAMES, st.lists(SCHEDULES, max_size=2), max_size=2),
        "Pools": st.just({"on": {"Slots": 2}, "all": {"Slots": 3}}),
        "Webhooks": st.just({"off": {"UrlVariable": "URL"}}),
        "Dependencies": st.just({"db": {"Command": ["yes"], "ReadyPort": 5432}}),
    }
)


class CarelessDumper(yaml.SafeDumper):
    """Writes as people do: `no` and `0755` without quotes, and scripts as blocks. Shared objects become aliases."""

    def represent_text(self, text):
        tag = self.resolve(yaml.ScalarNode, text, (True, False))
        if text in TRAPS and ":" not in text:
            return self.represent_scalar(tag, text)
        return self.represent_scalar(self.DEFAULT_SCALAR_TAG, text, "|" if "\n" in text else None)


CarelessDumper.add_representer(str, CarelessDumper.represent_text)
WRITERS = [
    json.dumps,
    lambda value: yaml.safe_dump(value, sort_keys=False, default_flow_style=True),
    lambda value: yaml.dump(value, Dumper=CarelessDumper, sort_keys=False),
    lambda value: yaml.dump(value, Dumper=CarelessDumper, sort_keys=False, line_break="\r\n", explicit_start=True),
]


def meaning(result):
    """The configuration, and the bytes of its events, which include the ids of its schedules."""
    assert result.problems == ()
    events = decide_configuration(State(), proposal(result.configuration), TimetableCache(), 10**12).events
    return result.configuration, encode(events)


@pytest.mark.slow
@settings(max_examples=60)
@given(CONFIGURATIONS, st.data())
def test_configuration_means_the_same_in_json_in_yaml_and_split_into_files(configuration, data):
    expected = meaning(read_configuration(json.dumps(configuration)))
    for write in WRITERS:
        assert meaning(read(write(configuration))) == expected
    files = [{}, {}, {}]
    for section, entries in configuration.items():
        for name, entry in entries.items():
            files[data.draw(st.integers(0, 2))].setdefault(section, {})[name] = entry
    assert meaning(read(*(data.draw(st.sampled_from(WRITERS))(each) for each in files))) == expected
