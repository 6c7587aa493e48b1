"""How schedules, events, output and the REST API are made readable."""

import json
import re

import pytest
from playwright.sync_api import expect

from slimjobs.core.failure_words import run_reason_for
from slimjobs.core.node.event_feed.cursor import OLDEST
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.core.node.event_feed.text import format_event
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.roles import Rights
from tests.e2e.dashboard.support.browser import card, fact, row, visit
from tests.eventlog.events.support.samples import AT, EVENTS
from tests.support.causes import CASES
from tests.support.jobs import HeldJob, held_command
from tests.support.nodes import node

STEPS = held_command('printf %s "$1"; hold; printf %s "$2"')
SCHEDULES = {
    "* * * * *": "Every minute",
    "*/15 * * * *": "Every 15 minutes",
    "*/25 * * * *": "Every hour at minute 0, 25 and 50",
    "5 */2 * * *": "Every 2 hours at minute 5",
    "0 */5 * * *": "Every day at 00:00, 05:00, 10:00, 15:00 and 20:00",
    "*/10 9-17 * * 1-5": "Every 10 minutes from 09:00 to 17:50 on Monday to Friday",
    "@daily": "Every day at 00:00",
    "0 3 ? * sat-sun": "At 03:00 on Saturday and Sunday",
    "0 3 * JUN-AUG 7": "At 03:00 on Sunday in June to August",
    "0 3 1,22 * MON": "At 03:00 on the 1st and 22nd of the month, and on Monday",
    "0 18 L * *": "At 18:00 on the last day of the month",
    "0 18 * * FRIL": "At 18:00 on the last Friday of the month",
    "0 18 * * 1#2": "At 18:00 on the 2nd Monday of the month",
    "0 0 15W * *": "0 0 15W * *",
}
OUTPUTS = {
    "a\r\nb\r": [("a\nb", "")],
    "12345\rab\bc": [("ac345", "")],
    "long line\r\x1b[Kok": [("ok", "")],
    "a 1\nb 1\n\x1b[2Aa 2\n\x1b[3G3": [("a 2\nb 3\n", "")],
    "\x1b[1;31ma\x1b[22;44mb\x1b[mc": [("a", "bold red"), ("b", "red on-blue"), ("c", "")],
    "\x1b[38;5;46ma\x1b[38;2;0;1;255mb": [("a", "green"), ("b", "blue")],
    "\x1b]8;;javascript:alert(1)\x1b\\a\x1b]8;;\x07\x1b(B\x1b[2J\x1b[?25l": [("a", "")],
    "cut\x1b[3": [("cut", "")],
    "\x1b[999999999999Ca\x1b[999999999999Cb": [(" " * 100_000 + "ab", "")],
}


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with node(tmp_path_factory.mktemp("node"), {"steps": {"Command": STEPS}}) as running:
        yield running


@pytest.fixture
def apply(page, served):
    """Evaluates an expression of `module` and `each` for each of some values."""
    visit(page, f"{served.url}/#schedules")
    return lambda path, expression, values: page.evaluate(
        f"async (all) => {{ const module = await import('./static/{path}'); return all.map((each) => {expression}) }}",
        list(values),
    )


def test_cron_is_put_in_words(apply):
    texts = apply("lib/cron.js", "module.describeSchedule({ Schedule: each, TimeZone: 'UTC' })", SCHEDULES)
    assert texts == [f"{words} (UTC)" for words in SCHEDULES.values()]


def test_every_event_reads_as_a_sentence(apply):
    events = [
        json.loads(
            format_event(
                render_event(OLDEST, Record(AT, "", (each,)), each, "a", viewer=Rights(flag, None)), as_json=True
            )
        )
        for each in EVENTS
        for flag in (True, False)
    ]
    for text in apply("parts/sentences.js", "module.eventSentence(each)[0].textContent", events):
        assert re.fullmatch(r"[A-Z][a-z]* .+\.", text)
        assert not re.search("undefined|null|NaN|Object|instant|ledger", text)


def test_causes_have_the_words_of_the_command_line(apply):
    plain = [case for case in CASES if "Failure" not in case.run]  # only the node reads that text
    assert apply("lib/causes.js", "module.causeText(each)", (case.run for case in plain)) == [
        case.words for case in plain
    ]


def test_pasted_cause_has_the_reason_that_the_command_line_names(apply):
    words = [case.words for case in CASES if case.words != case.run["Reason"]]
    assert apply("lib/causes.js", "module.reasonFor(each)", words) == list(map(run_reason_for, words))


def test_failed_attempts_read_as_a_sentence(apply):
    texts = {
        "2 attempts failed, the last: Error with exit code 1": "the last of 2 attempts failed with exit code 1",
        "attempt 2 failed: OOMKilled with exit code 137": "attempt 2 failed with exit code 137: OOMKilled",
        "3 attempts failed, the last: Evicted (no room)": "the last of 3 attempts failed: Evicted (no room)",
        "try 1 of 6 failed: Error with exit code 2": "try 1 of 6 failed with exit code 2",
    }
    assert apply("lib/causes.js", "module.attemptsInWords(each)", texts) == list(texts.values())


def test_one_column_has_one_form_of_date(apply):
    days_ago = {
        (0, 0): r"\d\d:\d\d:\d\d",
        (0, 1): r"(\w+ \d+|\d{4}-\d\d-\d\d) [\d:]+",
        (0, 1, 400): r"[\d-]{10} [\d:]+",
    }
    column = "{ title: 'At', cell: (days) => module.time(Date.now() - days * 86400000) }"
    expression = f"[...module.table([{column}], each, String).querySelectorAll('td')].map((cell) => cell.textContent)"
    for texts, form in zip(apply("parts/widgets.js", expression, map(list, days_ago)), days_ago.values(), strict=True):
        assert all(re.fullmatch(form, text) for text in texts), texts


def test_failure_is_named_once(apply):
    event = {"Type": "RunFailed", "Reason": "BackoffLimitExceeded", "Detail": "attempt 2 failed: OOMKilled"}
    texts = apply("parts/sentences.js", "module.eventSentence(each)[0].textContent", [event])
    assert texts == ["The run failed in attempt 2: OOMKilled."]


def test_control_codes_act_as_in_a_terminal(apply):
    shown = apply("lib/terminal.js", "module.terminalSpans(each).filter((span) => span.text)", OUTPUTS)
    assert [[(span["text"], span["classes"]) for span in spans] for spans in shown] == list(OUTPUTS.values())


def test_run_shows_progress_colours_and_sentences(page, served, tmp_path):
    job = HeldJob(tmp_path)
    served.trigger("steps", job.argument, "\x1b[31m<b>red</b>\x1b[0m\n10%", "\r\x1b[32m100%")
    visit(page, served.url)
    row(card(page, "Running"), "steps").get_by_text(job.argument[:40]).click()
    output = page.get_by_role("log")
    expect(output).to_have_text("<b>red</b> 10%")
    job.release()
    expect(output).to_have_text("<b>red</b> 100%")
    expect(output.locator("*")).to_have_class(["red", "green"])
    expect(output.get_by_text("red")).to_have_css("color", "rgb(185, 40, 32)")
    expect(card(page, "Output")).to_contain_text("raise the job's StoreOutputDays")
    expect(card(page, "Events").locator("td.text")).to_contain_text(
        ["The run was triggered.", "Attempt 1 started.", "Attempt 1 ended with exit code 0.", "The run succeeded."]
    )
    expect(page.get_by_role("button", name="Retry")).not_to_have_class("primary")
    page.get_by_role("link", name="steps", exact=True).click()
    expect(fact(page, "Last run")).to_contain_text("Succeeded")
    expect(page.get_by_role("heading", level=2).first).to_have_text("Runs")


def test_ttl_does_not_read_as_the_lifetime_of_the_output(page, served, tmp_path):
    job = HeldJob(tmp_path)
    job.release()
    run = served.trigger("steps", job.argument, "one", "two")
    for view in ("steps", f"steps/{run}"):
        visit(page, f"{served.url}/#/{view}")
        expect(fact(page, "Expires after")).to_have_text("1 min; the history and any stored output stay")
        expect(page.get_by_text("Kept for")).to_have_count(0)


def test_rest_api_is_a_page(page, served):
    visit(page, served.url)
    page.get_by_role("link", name="REST API").click()
    page.get_by_text("POST /job/{name}", exact=True).click()
    expect(row(page, "Idempotency-Key").first).to_contain_text("header")
    expect(row(page, "400").get_by_role("link")).to_contain_text("Problem")
    page.get_by_role("link", name="TriggerAsked").click()
    expect(row(card(page, "TriggerAsked"), "Args").first).to_contain_text("list of string")
    page.go_back()
    expect(page.get_by_role("link", name="TriggerAsked")).to_be_visible()
    page.locator("details:not([open]) summary").evaluate_all("(all) => all.forEach((each) => each.click())")
    expect(page.get_by_role("columnheader", name="Response")).to_have_count(page.locator("details").count())


def test_timeout_keeps_its_try_and_a_run_that_never_started_keeps_its_cause(apply):
    sentences = {
        "not finished 5 s after its start": "The run timed out (DeadlineExceeded).",
        "try 1 of 3 failed: not finished 5 s after its start": "The run timed out, in try 1 of 3 (DeadlineExceeded).",
        "late; it never started: Unschedulable": "The run failed: late; it never started: Unschedulable.",
    }
    event = "{ Type: 'RunFailed', Reason: 'DeadlineExceeded', Detail: each }"
    found = apply("parts/sentences.js", f"module.eventSentence({event})[0].textContent", sentences)
    assert found == list(sentences.values())
