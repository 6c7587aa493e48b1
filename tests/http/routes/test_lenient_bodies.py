"""Request bodies as people type them and editors save them."""

import json
import time
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.core.json.strict import MAX_VALUES, JsonSyntaxError, parse_body
from slimjobs.core.json.tree import to_builtins
from slimjobs.core.node.backups.document import UnusableBackup, document, head_of, read_head
from slimjobs.core.node.backups.document import read as read_backup
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.queues.queues import LIMIT_BODY, PAUSE_BODY
from slimjobs.http.routes.schedules.schedule_body import read_schedule
from slimjobs.http.routes.service.cluster import TRANSFER_BODY
from slimjobs.http.routes.triggers.trigger_bodies import read_batch, read_trigger
from slimjobs.projections.schedules.backups import Backup, BackupSchedule

ENCODINGS = ["utf-8", "utf-8-sig", "utf-16", "utf-32"]


def test_commented_trigger():
    body = b'{\n  "Args": ["7"],  # replaces the job\'s own\n  "BackoffLimit": 1\n}\n'
    assert read_trigger(body)[0] == Overrides(args=("7",), backoff_limit=1)


@pytest.mark.parametrize("encoding", ENCODINGS)
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    ("read", "member"),
    [
        (read_trigger, '"Args": ["é#", "//", "/*", ",]", "\\\\", "\\""]'),
        (lambda body: read_schedule(body, "UTC"), '"Schedule": "*/5 * * * *"'),
        (TRANSFER_BODY.read, '"To": "b"'),
        (PAUSE_BODY.read, '"Reason": "see #4"'),
        (LIMIT_BODY.read, '"Limit": 2'),
    ],
)
def test_every_body_takes_comments(read, member, end, encoding):
    typed = end.join(["// it's \"one", "{ /* é,", "*/", f"{member}, # }}", "}", ""])
    assert read(typed.encode(encoding)) == read(f"{{{member}}}".encode())


@pytest.mark.parametrize("encoding", ENCODINGS)
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_batches_take_comments(end, encoding):
    expected = read_batch(b'[{"Name": "one", "Args": ["http://a"]}, {"Name": "two"}]').triggers
    lines = ["# [first]", '{"Name": "one", "Args": ["http://a",]}, // a', "/* two", "lines */", '{"Name": "two",}']
    ndjson = read_batch(end.join(lines).encode(encoding))
    assert (ndjson.triggers, ndjson.lines) == (expected, (2, 5))
    array = read_batch(end.join(["# all", "[", *lines, ",]"]).encode(encoding))
    assert (array.triggers, array.lines) == (expected, None)


@pytest.mark.parametrize(
    ("read", "body"), [(read_batch, b'{"Name": "one"} # a{"Name": "two"}'), (read_trigger, b'{"Args": [] # a}')]
)
def test_joined_lines_lose_nothing(read, body):
    with pytest.raises(BadBody, match="--data-binary"):
        read(body)


def test_batch_of_indented_object_names_the_cause():
    with pytest.raises(BadBody, match="must be an array, or have each object on a single line"):
        read_batch(json.dumps({"Name": "one"}, indent=2).encode())


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_backup_survives_an_editor(encoding):
    plan = read_schedule(b'{"Schedule": "@daily", "Args": ["# a"]}', "UTC").plan
    backup = Backup("c1", 1, 2, (BackupSchedule(ScheduleId(b"schedule-1"), "fib", plan, next_due=3),))
    text = "# before the move\n" + document(head_of(backup)).decode().replace("\n]}", ",\n]}")
    assert read_backup(read_head(text.replace("\n", "\r\n").encode(encoding))) == backup
    indented = json.dumps(json.loads(document(head_of(backup))), indent=2)
    assert read_backup(read_head(indented.encode(encoding))) == backup
    with pytest.raises(UnusableBackup, match="damaged or was edited"):
        read_head(text.replace("# a", "# b").encode(encoding))


@pytest.mark.parametrize(
    "spelling", ["42", "1.10", "1e3", "1E+3", "-0", "1e999", "9" * 5000, "true"], ids=lambda s: s[:9]
)
def test_number_keeps_its_spelling(spelling):
    read = read_trigger(f'{{"Args": [{spelling}], "Environments": [{{"name": "A", "value": {spelling}}}]}}'.encode())[0]
    assert read == Overrides(args=(spelling,), environments=(EnvironmentVariable("A", spelling),))
    assert type(read.args[0]) is type(read.environments[0].value) is str


def test_wrong_word_shows_invisible_characters():
    with pytest.raises(BadBody, match=r"Never<U\+00A0 NO-BREAK SPACE>"):
        read_trigger('{"RestartPolicy": "Never\u00a0"}'.encode())


def test_numbers_may_be_quoted():
    quoted = read_trigger(b'{"BackoffLimit": "007", "Priority": "-2", "NotBefore": "1800000000000"}')[0]
    assert quoted == Overrides(backoff_limit=7, priority=-2, not_before=1_800_000_000_000)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[,]", "Expecting value (column 2)"),
        ("{ /**/ ,}", "(column 8)"),
        ('{"a":,}', "Expecting value"),
        ("[1/**/2]", "Expecting ',' delimiter (column 7)"),
        ("[1 /*/ ]", "unterminated comment (column 4)"),
        ("# only a comment", "Expecting value"),
        ("# é\n[/* éé */ oops]", "(line 2, column 11)"),
        ("[\x00]\x00", "save the text as UTF-8"),
        ("[True]", "JSON writes true"),
        ("[007]", "a number with a leading zero needs double quotes"),
        ("```json\n{}\n```", "Markdown code block"),
        ("['a']", "use double quotes"),
        ("[\u200b1]", "found <U+200B ZERO WIDTH SPACE> (column 2)"),
        ("[1,\u00a02]", "found <U+00A0 NO-BREAK SPACE>"),
        ("[1]\ufeff", "found <U+FEFF BYTE ORDER MARK>"),
        ('["a\tb"]', "Invalid control character, found <U+0009 TAB>"),
        ("{\u201cArgs\u201d: []}", "replace typographic quotes"),
        ('["a\u201d, "b"]', "<U+201D RIGHT DOUBLE QUOTATION MARK> in this line does not end a string"),
    ],
)
def test_syntax_error_names_the_cause(text, message):
    with pytest.raises(JsonSyntaxError) as refused:
        parse_body(text.encode())
    assert message in str(refused.value)


TOKENS = [*'[]{},:"\\#/*1 \n', '"a"', '"b":', '"\\""', '"\\\\"', '"#,]"', "//", "/*", "*/", "[1,", "/* , */", "é"]


@given(st.lists(st.sampled_from(TOKENS), max_size=8).map("".join), st.sampled_from(["%s", "[%s]", '{"a":[1%s]}']))
def test_bodies_and_configuration_share_a_grammar(middle, frame):
    text = frame % middle
    relaxed = RelaxedDocument(text)
    try:
        value = parse_body(text.encode())
    except JsonSyntaxError:
        assert relaxed.problems
    else:
        assert all("given twice" in problem.text for problem in relaxed.problems)
        assert to_builtins(value) == to_builtins(relaxed.root.value)


def test_comment_cannot_hide_values_from_the_limit():
    with pytest.raises(JsonSyntaxError, match=f"more than {MAX_VALUES} values"):
        parse_body(b'# "\n[' + b"0," * MAX_VALUES + b'0] # "')


@pytest.mark.slow
@pytest.mark.parametrize("unit", [b"#\n", b"/*", b"/**/", b'"', b'\\"', b"/", b" ", b"[ ", b",       ]", b'"\n'])
def test_lenient_reading_is_bounded(unit):
    def seconds(bodies):
        started = time.thread_time()
        for each in bodies:
            with pytest.raises(JsonSyntaxError):
                parse_body(each)
        return time.thread_time() - started

    # The work of a regular expression cannot be counted. If it were quadratic, the ratio would approach 1,024.
    body = b"#\n?" + unit * ((1 << 20) // len(unit))
    assert seconds([body]) < 20 * seconds([body[:1024]] * 1024)
    part = body[: 1 << 17]  # tracing is slow
    tracemalloc.start()
    try:
        with pytest.raises(JsonSyntaxError):
            parse_body(part)
        assert tracemalloc.get_traced_memory()[1] < 8 * len(part)
    finally:
        tracemalloc.stop()
