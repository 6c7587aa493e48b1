"""CSV that any reader parses, and that no spreadsheet evaluates."""

import csv
import io
import re

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.node.history.csv_export import change_csv, csv_rows, run_csv
from slimjobs.core.node.history.rendering import FieldChangeJson, ListedRunJson, last_lines
from slimjobs.http.routes.examples import CHANGE, PAST_RUN
from slimjobs.projections.history.views import HistoryStatus


def parse(data):
    return list(csv.DictReader(io.StringIO(data.decode(), newline="")))


def test_run_row():
    run = msgspec.structs.replace(PAST_RUN, args=['a,"b"', "c\nd"], exit_code=-9, start_timestamp=-1)
    [row] = parse(run_csv([run], header=True))
    assert msgspec.json.decode(row["Args"]) == run.args
    assert (row["ExitCode"], row["CallerUser"], row["RequestId"]) == ("-9", "alice", run.caller.request_id)
    assert (row["InQueueTimestamp"], row["StartTimestamp"]) == ("2025-10-09T08:53:20.000Z", "")
    assert len(parse(run_csv([], header=True) + run_csv([run, run], header=False))) == 2


@pytest.mark.parametrize(
    ("failure", "output", "error"),
    [
        ("the only attempt failed: Error with exit code 3", "one\n\x1b[31m=two\x1b[0m\n\n", "exit 3: =two"),
        ("the only attempt failed: Error with exit code 3", msgspec.UNSET, "exit 3"),
        ("the only attempt failed: OOMKilled with exit code 137", "row 7 of 9\n", "out of memory"),
    ],
)
def test_error_is_the_last_of_all_columns(failure, output, error):
    fields = {"status": HistoryStatus.FAILED, "reason": "BackoffLimitExceeded", "exit_code": 3}
    failed = ListedRunJson(**msgspec.structs.asdict(PAST_RUN) | fields, failure=failure, output=output)
    succeeded = msgspec.structs.replace(PAST_RUN, status=HistoryStatus.SUCCEEDED)
    rows = parse(run_csv([failed, succeeded], header=True, all_columns=True))
    assert [list(row.items())[-1] for row in rows] == [("Error", error), ("Error", "")]


def test_change_has_a_row_per_field():
    fields = [FieldChangeJson("Image", "a:1", "=b"), FieldChangeJson("Args", None, ["x"])]
    changes = [msgspec.structs.replace(CHANGE, fields=each, caller=None) for each in (fields, [])]
    rows = [(row["Field"], row["From"], row["To"], row["Partial"]) for row in parse(change_csv(changes, header=True))]
    assert rows == [("Image", "a:1", "'=b", "false"), ("Args", "", '["x"]', "false"), ("", "", "", "false")]


@pytest.mark.parametrize("text", ["=1+1", "+1", "-1", "@SUM(A1)", " =1", "\uff1d1"])
def test_formula_becomes_text(text):
    assert csv_rows([[text]]).decode() == f"'{text}\r\n"


@given(st.text(' \t\r\n;,"=+-@a'))
def test_no_locale_sees_a_formula(text):
    [[_, cell]] = csv.reader(io.StringIO(csv_rows([["a", text]]).decode(), newline=""))
    assert cell.replace("'", "") == text
    assert not any(part.lstrip(' "').startswith(tuple("=+-@")) for part in re.split("[;\t\r\n]", cell))


@pytest.mark.parametrize(("count", "tail"), [(None, b"a\rb\nc\nd"), (0, b""), (2, b"c\nd"), (9, b"a\rb\nc\nd")])
def test_last_lines(count, tail):
    assert last_lines(b"a\rb\nc\nd", count) == tail
