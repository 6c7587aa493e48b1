"""Finding the error in a failed program's output.

`crashes/` has what real programs printed: Python 3.15, Node.js 26, Java 25, Go 1.27, Rust 1.100, Perl and the shell.
Only their folders were renamed. `errors.json` has the error of each.
"""

import json
import time
from pathlib import Path

import pytest

from slimjobs.core.error_lines import end_with_message, error_excerpt, error_summary

CRASHES = Path(__file__).with_name("crashes")
ERRORS = json.loads((CRASHES / "errors.json").read_text())
KEPT_BYTES = 4096


def crash(name):
    return (CRASHES / f"{name}.txt").read_bytes()


def test_every_crash_has_its_error_listed():
    assert {each.stem for each in CRASHES.glob("*.txt")} == ERRORS.keys()


@pytest.mark.parametrize("name", ERRORS)
def test_error_of_a_crash_is_found_in_its_kept_output_and_is_in_an_alert(name):
    kept = end_with_message(b"an earlier line\n" * 300 + crash(name), KEPT_BYTES)
    assert len(kept) <= KEPT_BYTES
    assert error_summary(kept) == ERRORS[name]
    for count in (1, 3, 10):
        excerpt = error_excerpt(kept, count, 3000)
        assert len(excerpt.split("\n")) <= count
        for part in ERRORS[name].split(" [...] ")[:count]:
            assert part in " ".join(excerpt.split())


@pytest.mark.parametrize(
    "earlier",
    [
        "checked 40 files, 0 errors\nError rate: 0.1%\nwrote error_report.csv",
        "Error: retrying\nmeeting\n  at noon (room 4)",
        "Error: retrying\nnext runs:\n  at 12:30",
        "Node.js v26.15.1\ninstalling",
        "panic: none today\nValueError: 0 rows\n+ 3 rows added",
        crash("java-plain").decode() + "order is done\n" * 5,
    ],
)
def test_last_line_is_the_error_whatever_a_healthy_part_has_printed(earlier):
    assert error_summary(f"{earlier}\nthe disk is full\n\n".encode()) == "the disk is full"


@pytest.mark.parametrize("output", [b"", b"\n \n", b"\x1b[0m"])
def test_blank_output_has_no_error(output):
    assert error_summary(output) == ""
    assert error_excerpt(output, 10, 3000) == ""


def test_colours_and_windows_line_ends_hide_no_stack():
    output = crash("node-plain").replace(b"    at", b"\x1b[90m    at").replace(b"\n", b"\r\n")
    assert error_summary(output) == ERRORS["node-plain"]


def test_excerpt_is_the_end_if_that_has_the_error():
    assert error_excerpt(b"one\ntwo\nthree\n", 2, 3000) == "two\nthree"


def test_long_message_leaves_room_for_its_cause():
    output = crash("java-chained").replace(b"cannot read the prices", b"x" * 5000)
    assert len(error_summary(output)) < 310
    assert error_summary(output).endswith("NoSuchFileException: prices.csv")
    assert len(error_excerpt(output, 10, 3000)) <= 3000
    assert "NoSuchFileException: prices.csv" in error_excerpt(output, 10, 3000)


def test_indented_details_of_a_message_do_not_hide_it():
    stack = 'Traceback (most recent call last):\n  File "sync.py", line 1, in <module>\n    load()\n'
    details = "".join(f"{name}\n  Field required\n    See the manual\n" for name in ("name", "age", "city"))
    output = f"{stack}ValidationError: 3 errors for Customer\n{details}"
    assert error_summary(output.encode()) == "ValidationError: 3 errors for Customer [...] See the manual"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("start", "repeated"), [(b"Try ", b"--help"), (b"thread '", b" panicked at "), (b"", b"\n"), (b"", b" x\n")]
)
def test_no_output_takes_much_longer_than_an_ordinary_one_of_its_size(start, repeated):
    def seconds(start, repeated):
        output = start + repeated * (120_000 // len(repeated)) + b"\n" + b"  at f (a.js:1:2)\n" * 300
        began = time.process_time()
        end_with_message(output, KEPT_BYTES)
        return time.process_time() - began

    ordinary = min(seconds(b"", b"  at f (a.js:1:2)\n") for _ in range(3))
    assert min(seconds(start, repeated) for _ in range(3)) < 4 * ordinary


def test_kept_output_counts_the_bytes_between_the_message_and_the_end():
    output = crash("java-overflow")
    head, _, rest = end_with_message(output, KEPT_BYTES).partition(b"[... ")
    count, _, end = rest.partition(b" bytes left out ...]\n")
    assert output.startswith(head)
    assert output.endswith(end)
    assert len(head) + int(count) + len(end) == len(output)


@pytest.mark.parametrize("max_bytes", [1, 30, 100, 500])
def test_small_limit_holds(max_bytes):
    assert len(end_with_message(crash("go-goroutines"), max_bytes)) <= max_bytes


@pytest.mark.parametrize(
    ("output", "error"),
    [
        (b"locked\x1b]0;title\x07\n", "locked"),
        (b"locked\n\x1b]0;title\x1b\\\n", "locked"),
        (b"\x1b]0;never ended\nlocked\n", "locked"),
        (b"no \x1b]8;;file:///a\x1b\\a.csv\x1b]8;;\x1b\\ here\n", "no a.csv here"),
        (b"unmasked-sec\x1b]0;title\x07ret\n", "unmasked-sec ret"),
    ],
)
def test_titles_and_links_are_left_out_without_joining_the_text_around_them(output, error):
    assert error_summary(output) == error
