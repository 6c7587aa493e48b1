"""The template of the link to a log store."""

import json
from urllib.parse import parse_qs, quote, urlsplit

import pytest

from slimjobs.core.configuration.settings.logs_url import LogsUrl
from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.node.host import detect_environment
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, run_id_text

RUN = bytes(range(RUN_ID_BYTES))
ID = run_id_text(RUN)
AT = 1_700_000_000_000


def link(template):
    return LogsUrl.parse(template).for_run("report", RUN, AT, AT + 5000)


def test_placeholders_are_filled():
    assert link("https://l.example/{job}/{run}#{object}") == f"https://l.example/report/{ID}#report-slimfaas-job-{ID}"
    assert link("http://l:3000?t={from_ms}-{to_ms}") == f"http://l:3000?t={AT - 60_000}-{AT + 65_000}"
    assert link("http://[::1]/{from}/{to}") == "http://[::1]/2023-11-14T22:12:20Z/2023-11-14T22:14:25Z"


@pytest.mark.parametrize("written", [str, quote])
def test_braces_of_a_query_stay(written):
    url = link("https://l.example/?q=" + written(json.dumps({"expr": '{app="{job}"} |~ "<a{3}>"', "more": {}})))
    assert not set(url) & set(' "<>{}|')
    assert json.loads(parse_qs(urlsplit(url).query)["q"][0]) == {"expr": '{app="report"} |~ "<a{3}>"', "more": {}}


@pytest.mark.parametrize(
    "text",
    [
        "l.example/{run}",
        "javascript:alert(1)",
        "https://",
        "https://a:b@l.example/",
        "https://l/{id}",
        "https://l/{Run}",
        "https://{job}/",
    ],
)
def test_invalid_template_is_refused(text):
    [problem] = read_settings({"SlimFaas__LogsUrl": text}, {}, detect_environment({})).problems
    assert problem.startswith("SlimFaas__LogsUrl: ")
    assert "{job}, {run}, {object}" in problem
