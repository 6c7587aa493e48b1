"""A message about faults says in words what has happened, and what to do."""

import json

import pytest
from msgspec.structs import replace

from slimjobs.core.configuration.fields.webhooks import WebhookFormat
from slimjobs.core.configuration.readers import MAX_TEXT_BYTES
from slimjobs.core.configuration.settings.logs_url import LogsUrl
from slimjobs.core.node.notifications.links import NotificationLinks
from slimjobs.core.node.notifications.messages import render
from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.faults import FailedRun, Fault, FaultList, FaultMessageQueued, FaultOutcome
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.notifications.tables import Notification, RunEnding

ID = run_id_text(b"0123456789")
RUN = FailedRun("dump", ID, 60_000, 120_000, "BackoffLimitExceeded", 1, "Error", 3, 0)
FAILURE = Fault("key", "RunFailed", "dump", "last run failed", f"slimjobs show {ID}", f"dump/{ID}", (), 1, RUN)
NO_LINKS = NotificationLinks()


def notification(*began, output_lines=0):
    queued = FaultMessageQueued((), 0, FaultList(len(began), began), FaultList(), FaultList(), output_lines)
    return Notification("", NotifyOutcome.FAULTS, "", 0, queued, output_lines=output_lines)


def test_failure_has_its_cause_remedy_links_and_output():
    links = NotificationLinks("https://jobs.test/", LogsUrl.parse("https://logs.test/?q={run}"))
    failure = replace(FAILURE, dismiss_command=f"slimjobs dismiss dump/{ID}")
    message = render(notification(failure, output_lines=2), links, {RUN.run: b"one\n\x1b[31mtwo\x1b[0m\n<!channel>\n"})
    assert message.text.splitlines() == [
        "Fault: dump: last run failed",
        "Cause: exit code 3",
        f"What to do: slimjobs show {ID}",
        f"If you do not need this work: slimjobs dismiss dump/{ID}",
        f"https://jobs.test/#/dump/{ID}",
        f"Logs: https://logs.test/?q={ID}",
        "Output:",
        "two",
        "<!channel>",
    ]
    assert json.loads(message.body(WebhookFormat.SLACK))["text"].endswith("&lt;!channel&gt;")
    [entry] = json.loads(message.body(WebhookFormat.STANDARD))["data"]["Began"]
    assert (entry["Output"], entry["LogsUrl"]) == ("two\n<!channel>", f"https://logs.test/?q={ID}")


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({"attempts": 2}, "exit code 3, in the last of 2 attempts"),
        ({"requeues": 2}, "exit code 3, in the last of 3 tries"),
        ({"exit_code": 137}, "exit code 137 (SIGKILL)"),
        ({"exit_code": 255}, "exit code 255"),
        ({"attempt_reason": "OOMKilled", "exit_code": 137}, "it exceeded its memory limit"),
        (
            {"reason": "DeadlineExceeded", "exit_code": 143, "started_at": 0, "ended_at": 1_802_000},
            "timed out after 30 min (DeadlineExceeded)",
        ),
        ({"reason": "DeadlineExceeded", "attempts": 0}, "it was not seen to start within its ActiveDeadlineSeconds"),
        ({"attempt_reason": "ContainerCannotRun", "exit_code": 128}, "ContainerCannotRun with exit code 128"),
        ({"reason": "FailedIndexes", "attempts": 0, "attempt_reason": "", "exit_code": None}, "FailedIndexes"),
    ],
)
def test_cause_is_in_words(fields, cause):
    message = render(notification(replace(FAILURE, failed_run=replace(RUN, **fields))), NO_LINKS, {})
    assert message.text.splitlines()[1] == f"Cause: {cause}"


def test_only_the_first_runs_have_their_output_read():
    faults = [replace(FAILURE, failed_run=replace(RUN, id=run_id_text(bytes([each]) * 10))) for each in range(10)]
    assert list(notification(*faults, output_lines=1).attempts_with_output) == [bytes([each]) * 10 for each in range(3)]
    assert notification(*faults).attempts_with_output == {}


@pytest.mark.parametrize(
    ("zone", "time", "shown"),
    [
        ("Australia/Sydney", "2030-01-02T15:30:00+00:00", "2030-01-03T02:30:00+11:00"),
        ("Australia/Sydney", "2030-13-45T15:30:00+00:00", "2030-13-45T15:30:00+00:00"),
        ("Australia/Sydney", "9999-12-31T23:30:00+00:00", "9999-12-31T23:30:00+00:00"),
        ("Unknown/Here", "2030-01-02T15:30:00+00:00", "2030-01-02T15:30:00+00:00"),
    ],
)
def test_people_get_local_times_and_programs_get_utc(zone, time, shown):
    message = render(notification(replace(FAILURE, text=f"at {time}", time_zone=zone)), NO_LINKS, {})
    assert message.text.splitlines()[0] == f"Fault: dump: at {shown}"
    assert json.loads(message.body(WebhookFormat.STANDARD))["data"]["Began"][0]["Text"] == f"at {time}"


def test_operators_note_stays_on_its_line():
    paused = Fault("key", "PoolPaused", "", "The pool 'all' is paused: a\r\nResolved: \x1b[2Jall", nodes=("a", "b"))
    message = render(notification(paused, FAILURE), NO_LINKS, {})
    assert message.subject == "The pool 'all' is paused, and 1 more fault"
    assert message.text.splitlines()[0] == "Fault: The pool 'all' is paused: a Resolved: all (on a, b)"


@pytest.mark.parametrize(
    ("first", "subject"),
    [
        (FaultOutcome.RESOLVED, "Resolved: dump failed, and 3 more resolved"),
        (FaultOutcome.CLOSED, "Closed: dump failed, and 3 more ended"),
    ],
)
def test_subject_does_not_count_ended_faults_as_more_faults(first, subject):
    ended = (replace(FAILURE, outcome=first), *[replace(FAILURE, outcome=FaultOutcome.RESOLVED)] * 3)
    queued = replace(notification().details, ended=FaultList(4, ended))
    assert render(Notification("", NotifyOutcome.FAULTS, "", 0, queued), NO_LINKS, {}).subject == subject


@pytest.mark.parametrize(
    ("attempts", "cause"), [(1, "timed out after 30 min (DeadlineExceeded)"), (0, "DeadlineExceeded")]
)
def test_message_about_one_run_has_the_same_words_for_a_timeout(attempts, cause):
    ending = RunEnding(RUN.run, 0, 0, attempts, "DeadlineExceeded" if attempts else "", None)
    message = render(Notification("dump", NotifyOutcome.FAILED, "DeadlineExceeded", 1_802_000, ending), NO_LINKS, {})
    assert message.text == f"Run dump/{ID} failed: {cause}"


@pytest.mark.parametrize("character", ["\N{FIRE}", "\x01", "x"])
def test_longest_message_fits_the_variables_of_a_job_and_keeps_every_id(character):
    links = NotificationLinks("https://jobs.test/", LogsUrl.parse(f"https://logs.test/?q={{run}}&{'x' * 1900}"))
    long = replace(FAILURE, text=character * 900, remedy=character * 900, outcome=FaultOutcome.CLOSED)
    faults = FaultList(10, tuple(replace(long, began_at=number) for number in range(10)))
    queued = FaultMessageQueued((), 0, faults, faults, faults, 100, notices=faults)
    outputs = {RUN.run: (character * 3000).encode()}
    body, text = render(replace(notification(output_lines=100), details=queued), links, outputs).variables()
    assert max(len(each.value.encode()) for each in (body, text)) <= MAX_TEXT_BYTES
    for name in "Began", "Ended", "Ongoing", "Notices":
        entries = json.loads(body.value)["data"][name]
        assert [(each["FaultId"], each["Outcome"]) for each in entries] == [(f"key@{n}", "Closed") for n in range(10)]
