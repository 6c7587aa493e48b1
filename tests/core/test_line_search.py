"""Which lines of an output match, however it is cut into chunks."""

from itertools import batched

import pytest

from slimjobs.core.line_search import MAX_SHOWN_BYTES, LineSearch


def found(output, text, size=65536, *, ignore_case=False):
    search = LineSearch(text, ignore_case=ignore_case)
    lines = [line for chunk in batched(output, size, strict=False) for line in search.feed(bytes(chunk))]
    return lines + search.end_line()


@pytest.mark.parametrize("size", [1, 2, 3, 7, 1000])
@pytest.mark.parametrize(
    ("output", "text", "lines"),
    [
        (b"order 47\norder 4711\nx order 4711 order 4711", "order 4711", ["order 4711", "x order 4711 order 4711"]),
        (b"order\n 4711\nOrder 4711\n", "order 4711", []),
        (b"abc\na.c\n[a]*\n", "a.c", ["a.c"]),
        (b"order \x1b[1;31m4711\x1b[0m\x1b(B!\r\n", "order 4711", ["order 4711!"]),
        (b"\x1b[31mred\n", "31m", []),
        (b"10% order 4711\r20% order 4712\r\n", "4711", ["10% order 4711"]),
        (b"\xff\xfe\x00order\x07\t4711\x80\n", "order\t4711", ["\ufffd\ufffdorder\t4711\ufffd"]),
        (b"\xff\n", "\ufffd", []),
        ("für 日本\n".encode(), "ür 日", ["für 日本"]),
    ],
)
def test_lines_are_searched_as_a_reader_sees_them(output, text, lines, size):
    assert found(output, text, size) == lines


@pytest.mark.parametrize(
    ("line", "text"),
    [("Order", "oRDER"), ("MÜLLER", "müller"), ("Straße", "STRASSE"), ("STRASSE", "straße"), ("ΟΔΟΣ", "οδος")],
)
def test_case_is_ignored_beyond_ascii(line, text):
    output = b"\xff other\n" + f"{line}\n".encode()
    assert found(output, text, 1, ignore_case=True) == [line]
    assert found(output, text, ignore_case=True) == [line]
    assert found(output, text) == []


@pytest.mark.parametrize("start", [0, 3000, *range(2 * 65536 - 16, 2 * 65536 + 1, 2), 200_000])
def test_very_long_line_is_found_once_wherever_its_pieces_end(start):
    output = b"x" * start + b"order \x1b[31m4711" + b"y" * 100_000 + b"order 4711\nlast order 4711\n"
    search = LineSearch("order 4711", ignore_case=False)
    long, last = [line for at in range(0, len(output), 65536) for line in search.feed(output[at : at + 65536])]
    assert "order 4711" in long
    assert len(long) <= MAX_SHOWN_BYTES + 2
    assert long.startswith("…") == (start > 0)
    assert long.endswith("…")
    assert last == "last order 4711"


def test_excerpt_has_the_match_although_folding_changes_lengths():
    [line] = found(("ẞ" * 9000 + "Order" + "ü" * 9000).encode(), "order", ignore_case=True)
    assert line.strip("…ẞü") == "Order"
