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
        (b"12,5% Seite 1", 12.5, "Seite 1"),
        (b"33,3333 %", 33.3333, None),
        (b"33,333 %", 33.333, None),
        (b"0,500 %", 0.5, None),
        (b"100,000%", 100, None),
        ("40\u00a0% Seite 200".encode(), 40, "Seite 200"),
        ("12,50\u202f%".encode(), 12.5, None),
    ],
)
def test_last_line_that_begins_with_a_percentage_counts(output, percent, text):
    assert last_report(output) == (percent, text)


@pytest.mark.parametrize(
    "line",
    ["", "%", "40", "cpu: 40%", "cpu: 40% | ok", "-5%", "1040%", "1,040%", "20%3A", "nan%", "\u0664%", "1,2,3%", "1,%"],
)
def test_other_lines_report_nothing(line):
    assert last_report(line.encode()) == NO_REPORT


def test_line_that_the_limit_cuts_does_not_count():
    found = [last_report(b"start\n45%\n" + b"x" * size).percent for size in range(TAIL_BYTES - 5, TAIL_BYTES)]
    assert found == [45, 45, None, None, None]


every_style = pytest.mark.parametrize(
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


@every_style
def test_every_state_of_a_tqdm_bar_is_read(options):
    written = io.StringIO()
    with tqdm(total=5000, file=written, mininterval=0, miniters=1, **options) as bar:
        for percent in range(100):
            assert last_report(written.getvalue().encode()).percent == percent
            bar.update(50)
            if percent % 7 == 0:
                bar.write("a message", file=written)
    assert last_report(written.getvalue().encode()).percent == 100


class Terminal(io.StringIO):
    """What a job and its bars have printed."""

    def bar(self, total, **options):
        return tqdm(total=total, file=self, mininterval=0, miniters=1, **options)

    def draw_whole_bar(self, total, **options):
        with self.bar(total, **options) as bar:
            for _ in range(total):
                bar.update()

    @property
    def report(self):
        return last_report(self.getvalue().encode())


OWN_LINE, OWN_REPORT = "5% reading\n", (5, "reading")


@pytest.fixture
def terminal():
    printed = Terminal()
    printed.write("1% starting\n" + OWN_LINE)
    return printed


@every_style
@pytest.mark.parametrize("leave", [True, False])
def test_finished_bars_give_way_to_the_report_before_them(terminal, options, leave):
    for total in (3, 3, 120):
        with terminal.bar(total, leave=leave, **options) as bar:
            assert terminal.report.percent == 0
            for _ in range(total):
                bar.update()
            assert terminal.report == OWN_REPORT
        assert terminal.report == OWN_REPORT


def test_bar_that_is_erased_before_it_shows_100_is_finished(terminal):
    for _ in tqdm(range(3), file=terminal, leave=False, mininterval=3600):
        assert terminal.report.percent == 0
    assert terminal.report == OWN_REPORT


def test_bar_is_recognised_through_messages_and_a_changing_description(terminal):
    with terminal.bar(1000) as bar:
        for step in (0, 1, 499, 500):
            bar.set_description(f"layer {step}")
            bar.update(step)
            bar.write("a message", file=terminal)
    assert terminal.report == OWN_REPORT


@pytest.mark.parametrize("options", [{}, {"ncols": 0}, {"unit_scale": True}], ids=str)
def test_bar_that_is_rounded_to_100_is_not_finished(terminal, options):
    with terminal.bar(1000, desc="pages", **options) as bar:
        bar.update(996)
        assert terminal.report.text.startswith("pages: 996/")
        bar.update(4)
    assert terminal.report == OWN_REPORT


@pytest.mark.parametrize(("total", "step"), [(5, 0.5), (1, 0.1)])
def test_bar_that_counts_in_fractions_finishes(terminal, total, step):
    with terminal.bar(total) as bar:
        for _ in range(10):
            bar.update(step)
    assert terminal.report == OWN_REPORT


@pytest.mark.parametrize("leave", [True, False])
def test_finished_bar_gives_way_to_one_with_another_description_on_its_row(leave):
    terminal = Terminal()
    with terminal.bar(4, desc="files", position=1) as own:
        for done in range(4):
            for name in ("weights", "weights", "tokens"):
                terminal.draw_whole_bar(4, desc=name, position=1, leave=leave)
                assert terminal.report.text.startswith(f"files: {done}/4")
            own.update()


@pytest.mark.parametrize("first", [None, "Loading"])
@pytest.mark.parametrize("mininterval", [0, 3600])
def test_bar_that_names_each_item_is_one_bar(terminal, first, mininterval):
    for name in (bar := tqdm(["a.txt", "b.csv", "c.png"], desc=first, file=terminal, mininterval=mininterval)):
        bar.set_description(name)
    assert terminal.report == OWN_REPORT


def test_bar_that_gets_its_description_late_is_one_bar(terminal):
    with terminal.bar(2) as bar:
        bar.set_description("weights")
        bar.update(2)
    assert terminal.report == OWN_REPORT


def test_bar_is_recognised_while_its_total_grows(terminal):
    with terminal.bar(2, desc="Downloading") as bar:
        bar.update()
        bar.total = 10
        bar.update()
        bar.update(8)
    assert terminal.report == OWN_REPORT


def test_report_that_the_job_prints_during_a_bar_is_its_last(terminal):
    with terminal.bar(2) as bar:
        bar.update()
        bar.write("7% still reading", file=terminal)
        bar.update()
    assert terminal.report == (7, "still reading")


@pytest.mark.parametrize("leave", [True, False])
@pytest.mark.parametrize("inner_total", [4, 10])
@pytest.mark.parametrize("names", [(None, None), ("epochs", "batches")])
def test_finished_inner_bar_gives_way_to_the_outer_one(terminal, names, inner_total, leave):
    with terminal.bar(4, desc=names[0]) as outer:
        for percent in (0, 25, 50, 75):
            terminal.draw_whole_bar(inner_total, desc=names[1], leave=leave)
            assert terminal.report.percent == percent
            outer.update()


def test_bars_that_run_side_by_side_give_way_when_all_have_finished(terminal):
    with terminal.bar(10, desc="a.bin") as first, terminal.bar(10, desc="b.bin") as second:
        for bar, step in ((first, 5), (second, 3), (second, 3), (first, 5)):
            bar.update(step)
        assert terminal.report.percent == 60
        second.update(4)
    assert terminal.report == OWN_REPORT


def test_last_finished_bar_counts_if_the_lines_that_are_read_have_no_other_report(terminal):
    terminal.write("x" * TAIL_BYTES + "\n")
    terminal.draw_whole_bar(3, desc="first")
    terminal.draw_whole_bar(1000, desc="second")
    percent, text = terminal.report
    assert (percent, text.split()[:2]) == (100, ["second:", "1000/1000"])


def test_own_report_of_100_gives_way_to_nothing(terminal):
    terminal.write("100% done\n")
    assert terminal.report == (100, "done")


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
