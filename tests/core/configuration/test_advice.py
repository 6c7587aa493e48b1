"""Advice in messages, tested by following it, and messages about characters that the writer cannot see."""

import json
import re
import subprocess
from datetime import datetime, timedelta
from itertools import pairwise
from zoneinfo import ZoneInfo

import pytest

from slimjobs.core.configuration.cron import CronError, parse_cron, time_zone_complaint
from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.configuration.nearest import nearest
from slimjobs.core.configuration.quantities import QuantityError, parse_quantity
from slimjobs.core.node.access.tokens import AccessTokens


def read_job(job):
    text = job if isinstance(job, str) else json.dumps(job, ensure_ascii=False)
    return read_configuration(f'{{"Configurations": {{"job": {text}}}}}')


def problem_of(job):
    [problem] = read_job(job).problems
    return problem.text


def advised_array(job):
    match = re.search(r"such as (\[.*\]), found", problem_of(job))
    return match and json.loads(match[1])


def cron_error(text):
    with pytest.raises(CronError) as refused:
        parse_cron(text)
    return refused.value.text


def test_command_advice_uses_a_shell_only_if_needed():
    assert advised_array({"Command": "echo one && echo two"}) == ["sh", "-c", "echo one && echo two"]
    assert advised_array({"Command": "sh -c 'a && b'"}) == ["sh", "-c", "a && b"]
    assert advised_array({"Args": '--name "a b" c=d'}) == ["--name", "a b", "c=d"]


@pytest.mark.parametrize(
    "line",
    [
        *("echo one && echo two", "echo a; echo b", "echo a | tr a b", "echo a > /dev/null", "echo a # b", "echo ~"),
        *('echo "$PATH"', "echo '$PATH'", "echo `echo a`", "echo /de*", "A=1 printenv A", "exit 3", "cd /"),
        *("printf %s- 'a b' \"c d\" ''", "echo a\\ b", 'echo "it\'s" $PATH "it\'s"', "! true"),
    ],
)
def test_advised_command_does_what_a_shell_does(line):
    command = read_job({"Command": advised_array({"Command": line})}).configuration.definitions["job"].command
    followed, meant = (subprocess.run(each, capture_output=True) for each in (command, ["sh", "-c", line]))
    assert (followed.returncode, followed.stdout) == (meant.returncode, meant.stdout)


@pytest.mark.parametrize(
    "job",
    [
        {"Args": "a && b"},
        {"Command": "cd /; report", "Args": ["x"]},
        {"Command": "echo $$"},
        {"Command": "curl https://example.org/a"},
        {"Command": '["echo", "a"]'},
        {"Command": "echo \u201ca b\u201d"},
    ],
)
def test_no_example_where_it_would_differ(job):
    assert advised_array(job) is None


@pytest.mark.parametrize(("every", "minutes"), [("1h", 60), ("60s", 1), ("15m", 15), ("1h60m", 120), ("24h", 1440)])
def test_advised_expression_has_the_interval(every, minutes):
    advised = parse_cron(re.search("; '(.*)' has", cron_error(f"@every {every}"))[1])
    due = [1440 * day + 60 * h + m for day in (0, 1) for h in advised.hours.values for m in advised.minutes.values]
    assert {b - a for a, b in pairwise(due)} == {minutes}
    assert (advised.days.wildcard, advised.months.wildcard, advised.weekdays.wildcard) == (True, True, True)


@pytest.mark.parametrize(
    ("text", "ending"),
    [
        ("@every 1h", "'0 * * * *' has the same interval, aligned to the clock"),
        *((f"@every {each}", f"no cron expression is due every {each}") for each in ("45m", "5h", "30s", "48h", "0s")),
        ("@Daily", "did you mean '@daily'?"),
        ("@dialy", "did you mean '@daily'?"),
        *((macro, "@annually)") for macro in ("@biweekly", "@reboot", "@minutely", "@quarterly", "@biannually")),
        ("0 0 * * Thursday", "did you mean 'THU'?"),
        *((f"0 0 * * {day}", "second Monday)") for day in ("LUN", "DON", "T")),
        ("0 0 * MAI *", "such as JAN)"),
        ("0 0 * * 1\u20135", "'<U+2013 EN DASH>' is not valid"),
        ("0 0 * * * \u200b", "'<U+200B ZERO WIDTH SPACE>' is not valid"),
    ],
)
def test_cron_hint(text, ending):
    assert cron_error(text).endswith(ending)


@pytest.mark.parametrize(("name", "hours"), [("UTC+2", 2), ("gmt-5", -5), ("+09:00", 9), ("UTC+0", 0), ("UTC+14", 14)])
def test_advised_zone_has_the_offset(name, hours):
    zone = ZoneInfo(re.search("; '(.*)' has this offset", time_zone_complaint(name))[1])
    assert {datetime(2030, month, 1, tzinfo=zone).utcoffset() for month in (1, 7)} == {timedelta(hours=hours)}


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        *((name, "Europe/Paris") for name in ("europe/paris", "Paris", "Europe/Pairs", "Europe/Paris\u200b")),
        ("America/New York", "America/New_York"),
        ("utc", "UTC"),
        *(
            (name, None)
            for name in ("Asia/Beijing", "Europe/Munich", "CEST", "PST", "UTC+5:30", "UTC+15", "Etc/GMT+13")
        ),
    ],
)
def test_zone_hint_is_the_same_place(name, meant):
    assert time_zone_complaint(name).partition("or UTC")[2] == (f"; did you mean '{meant}'?" if meant else "")


@pytest.mark.parametrize(("text", "meant"), [("512MB", "512M"), ("1.5 GiB", "1.5Gi"), ("512mb", ""), ("1.000 MB", "")])
def test_quantity_hint_keeps_the_unit(text, meant):
    with pytest.raises(QuantityError) as refused:
        parse_quantity(text)
    assert str(refused.value).partition("; did you mean ")[2].strip("'?") == meant


@pytest.mark.parametrize(
    ("word", "known"),
    [
        ("TtlMinutesAfterFinished", "TtlSecondsAfterFinished"),
        ("ActiveDeadlineMs", "ActiveDeadlineSeconds"),
        ("MinPriority", "MaxPriority"),
        ("DelaySeconds", "MaxDelaySeconds"),
        ("DisallowedOverrides", "AllowedOverrides"),
        ("Timeout", "TimeZone"),
        ("report-2024", "report-2025"),
    ],
)
def test_other_meaning_is_not_suggested(word, known):
    assert nearest(word, [known]) is None
    assert nearest(known[:2] + known[3:], [known]) == known


@pytest.mark.parametrize(
    ("job", "message"),
    [
        ('{"Image\u200b": "a"}', "unknown key 'Image<U+200B ZERO WIDTH SPACE>'; did you mean 'Image'?"),
        ('{"Im\u0430ge": "a"}', "<U+0430 CYRILLIC SMALL LETTER A>"),
        ('{"Visibility": "Public\u00a0"}', "<U+00A0 NO-BREAK SPACE>"),
        ('{"BackoffLimit": 1\u200b}', "found <U+200B ZERO WIDTH SPACE>"),
        ('{"Resources": {"Limits": {"cpu": "1\ufeff"}}}', "<U+FEFF BYTE ORDER MARK>"),
        ('{\u201cImage\u201d: "a"}', "replace typographic quotes"),
        ('{"Image": \u201ca: b\u201d}', "replace typographic quotes"),
        ('{"Image": "a\u201d,\n}', "does not end a string"),
        ('{"Image": None}', "JSON writes null"),
        ('{"Args": ["C:\\data"]}', "a backslash is written \\\\"),
        ('{"PodTemplate": {"a": [1e999]}}', "the number is too large"),
        ('{"PodTemplate": {"a": 9223372036854775808}}', "must not exceed 9223372036854775807"),
        ('{"PodTemplate": {"a": ' + "9" * 5000 + "}}", "at most 40 characters"),
    ],
    ids=lambda value: ascii(value)[:50],
)
def test_message_names_the_cause(job, message):
    assert message in problem_of(job)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-32"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_configuration_as_editors_save_it(encoding, end):
    keys = '"BackoffLimit": 3.0, "NumberParallelJob": "2", "StopSidecars": "True"'
    job = "{" + keys + ', "Args": [1.10, 12345678901234567890123, "é"]}'
    text = end.join(["# jobs", f'{{"Configurations": {{"job": {job}}}}}', ""])
    read = read_configuration(text.encode(encoding)).configuration.definitions["job"]
    assert (read.backoff_limit, read.number_parallel_job, read.stop_sidecars) == (3, 2, True)
    assert read.args == ("1.10", "12345678901234567890123", "é")


def test_truncated_utf16_names_the_encoding():
    [problem] = read_configuration("{}".encode("utf-16")[:-1]).problems
    assert "not valid UTF-16" in problem.text


def test_token_file_as_editors_save_it(tmp_path):
    token, file = "0123456789abcdefghijklmnopqrstuv", tmp_path / "tokens"
    file.write_text(f"ci:{token}\r\nother:{token[::-1]}\u200b\r\n", "utf-16")
    tokens = AccessTokens(file)
    assert tokens.find(token.encode()).name == "ci"
    assert tokens.problems[0].endswith(f"line 2 of {file} is not accepted: it contains <U+200B ZERO WIDTH SPACE>")
