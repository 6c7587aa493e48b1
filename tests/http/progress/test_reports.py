"""Which lines report progress. The bars come from the real tqdm."""

import io
import os
import subprocess
import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tqdm import tqdm

from slimjobs.core.orchestrators.process.guard.output import Masker
from slimjobs.http.progress.reports import NO_REPORT, TAIL_BYTES, group_report, last_report
from slimjobs.projections.views import Progress


@pytest.fixture(autouse=True)
def _no_monitor_thread(monkeypatch):
    monkeypatch.setattr(tqdm, "monitor_interval", 0)


@pytest.mark.parametrize(
    ("output", "percent", "text"),
    [
        (b"40% page 200 of 500\n", 40, "page 200 of 500"),
        (b"0%", 0, None),
        (b"100.0%\r\n", 100, None),
        (b"  12.5 %: copying\n", 12.5, "copying"),
        (b"90% first file\n10% second file\nwarning: disk 95% full\n", 10, "second file"),
        (b"10% a\n101% b\n", 10, "a"),
        (b"10% a\r20% b\r3", 20, "b"),
        (b" 10%\b\b\b\b 20%\b\b\b\b", 20, None),
        (b"\x1b[32m40%\x1b[0m <b>\x07\xff", 40, "<b>\ufffd"),
        (b"5% " + b"x" * 300, 5, "x" * 200),
    ],
)
def test_last_line_that_begins_with_a_percentage_counts(output, percent, text):
    assert last_report(output) == (percent, text)


@pytest.mark.parametrize(
    "line", ["", "%", "40", "cpu: 40%", "cpu: 40% | ok", "-5%", "1040%", "1,040%", "20%3A", "nan%", "\u0664%"]
)
def test_other_lines_report_nothing(line):
    assert last_report(line.encode()) == NO_REPORT


def test_line_that_the_limit_cuts_does_not_count():
    found = [last_report(b"start\n45%\n" + b"x" * size).percent for size in range(TAIL_BYTES - 5, TAIL_BYTES)]
    assert found == [45, 45, None, None, None]


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"ascii": True},
        {"ascii": False, "colour": "green"},
        {"desc": "pages"},
        {"desc": "10% sample: step 2", "postfix": {"loss": "3%"}},
        {"desc": "no bar", "ncols": 0},
        {"desc": "narrow", "ncols": 14},
        {"unit": "B", "unit_scale": True},
        {"position": 2},
    ],
    ids=str,
)
def test_every_state_of_a_tqdm_bar_is_read(options):
    written = io.StringIO()
    with tqdm(total=5000, file=written, mininterval=0, miniters=1, **options) as bar:
        for percent in range(100):
            assert last_report(written.getvalue().encode()).percent == percent
            bar.update(50)
            if percent % 7 == 0:
                bar.write("a message", file=written)
    assert last_report(written.getvalue().encode()).percent == 100


def test_text_of_a_tqdm_bar_has_its_description_and_counts():
    line = tqdm.format_meter(200, 500, elapsed=2, prefix="pages")
    assert last_report(line.encode()) == (40, "pages: 200/500 [00:02<00:03, 100.00it/s]")
    assert last_report(tqdm.format_meter(200, None, elapsed=2).encode()) == NO_REPORT


def test_variable_of_the_manual_makes_tqdm_end_its_lines():
    # With tqdm's own lock, newer Pythons warn on stderr that the exit has leaked a semaphore.
    program = "import os, threading, tqdm; tqdm.tqdm.set_lock(threading.RLock()); "
    program += "bar = tqdm.tqdm(total=5, mininterval=0); bar.update(2); bar.update(2); os._exit(0)"
    environment = os.environ | {"TQDM_POSITION": "1"}
    written = subprocess.run([sys.executable, "-c", program], env=environment, capture_output=True, check=True).stderr
    assert last_report(written.rpartition(b"\n")[0]).percent == 40


@given(st.lists(st.sampled_from([b"\x1b", b"[", b"0m", b"\x1b[1m", b"\x1b(B", b"\r", b"\b", b"\0", b"\xff"])))
def test_removing_codes_joins_no_secret(codes):
    output = Masker([b"hunter2"]).feed(b"40% hun" + b"".join(codes) + b"ter2\n", is_last=True)
    report = last_report(output)
    assert report.percent == 40
    assert "hunter2" not in report.text


def test_group_reaches_100_only_with_its_last_item():
    assert group_report(Progress(total=3, queued=3, running=0, succeeded=0, failed=0)) == (0, "0 of 3 ended")
    assert group_report(Progress(10_000, 0, 1, 9997, 2)) == (99.9, "9999 of 10000 ended, 2 failed")
    assert group_report(Progress(0, 0, 0, 0, 0)) == NO_REPORT
