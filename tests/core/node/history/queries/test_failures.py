"""Lists of runs with the causes of their failures and the last lines of their kept output."""

from contextlib import closing

import msgspec
import pytest
from msgspec import UNSET

from slimjobs.core.node.history.queries.conditions import ALL_ROWS, Scope
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.redaction import WITHHELD
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.roles import Grant, Rights, Role
from slimjobs.projections.history.views import RunExtras, RunFilter
from tests.core.decide.support.log_builder import LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory


@pytest.fixture
def log(tmp_path):
    builder = LogBuilder()
    builder.append((LevelRaised(3),))
    builder.configure({"fib": Definition(command=("fib",), keep_result=True)})
    with closing(LoggedDirectory(tmp_path, builder)) as opened:
        yield opened


def fail(log, *outputs, detail="it broke", **kept):
    """A failed run with an attempt for each output, which is None if it was not kept."""
    builder = log.builder
    run = builder.enqueue("fib")
    builder.append((runs.RunBound(run, run.hex()),))
    for number, output in enumerate(outputs, 1):
        ended = runs.AttemptEnded(run, number, builder.now, 1, "Error")
        builder.append((runs.AttemptStarted(run, number, builder.now), ended))
        if output is not None:
            builder.append((runs.OutputKept(run, "fib", number, output, **kept),))
    builder.append((runs.ResultKept(run, b"a result"), runs.RunFailed(run, "Broken", detail)))
    return runs.run_id_text(run)


def pages(log, tail, scope=ALL_ROWS, take_memory=lambda _: True, results=False):
    found, before = [], None
    with log.history() as history:
        reader = HistoryReader(history.tables.connection, scope, take_memory=take_memory)
        while not found or before is not None:
            page = reader.extended_runs(RunExtras(results, tail), RunFilter(), 1000, before)
            found.append(page.value)
            before = page.next
    return found


@pytest.mark.parametrize(
    ("outputs", "kept", "expected"),
    [
        ([b"a\nb\n\x1b[31mc\xff\n"], {}, ("b\n\x1b[31mc\ufffd\n", False)),
        ([b"a\n"], {}, ("a\n", False)),
        ([b"a\nb\nc"], {"truncated": True}, ("b\nc", False)),
        ([b"b\nc"], {"truncated": True}, ("b\nc", True)),
        ([b"x" * 65_535 + b"y"], {}, ("x" * 4095 + "y", True)),
        (["€".encode() * 2000], {}, ("€" * 1365, True)),
        ([b"first\n", b"second\n"], {}, ("second\n", False)),
        ([b"first\n", None], {}, (UNSET, UNSET)),
        ([b""], {"error": "the pod is gone"}, (UNSET, UNSET)),
        ([], {}, (UNSET, UNSET)),
    ],
    ids=["lines", "short", "cut before", "cut in", "long", "wide", "retried", "last lost", "unreadable", "no attempt"],
)
def test_output_is_the_end_of_the_last_attempt(log, outputs, kept, expected):
    fail(log, *outputs, **kept)
    [[run]] = pages(log, 2)
    assert (run.failure, run.result) == ("Broken: it broke", UNSET)
    assert (run.output, run.output_truncated) == expected


def test_only_failed_runs_get_the_fields_and_results_come_along(log):
    fail(log, b"a\n")
    log.builder.enqueue("fib")
    [[unfinished, failed]] = pages(log, 1, results=True)
    assert (unfinished.failure, unfinished.output, unfinished.retries) == (UNSET, UNSET, [])
    assert (failed.output, failed.result) == ("a\n", "a result")


def test_cause_that_names_a_secret_is_for_administrators(log):
    fail(log, detail='secret "db" not found')
    reader = Scope(Rights(is_admin=False, grant=Grant(Role.READ, "eye")))
    assert [pages(log, 1, each)[0][0].failure for each in (ALL_ROWS, reader)] == [
        'Broken: secret "db" not found',
        WITHHELD,
    ]


def test_pages_are_bounded_by_their_json_and_by_memory(log):
    ids = [fail(log, b"\x01" * 5000 + b"\nshort\n") for _ in range(30)][::-1]
    assert list(map(len, pages(log, 1))) == [30]
    for found, most_bytes in (
        (pages(log, 2), 560_000),
        (pages(log, 2, take_memory=lambda size: size < 80_000), 26_000),
    ):
        assert [run.id for page in found for run in page] == ids
        assert max(len(msgspec.json.encode(page)) for page in found) < most_bytes
