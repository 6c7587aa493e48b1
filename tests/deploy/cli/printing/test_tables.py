"""Tables are printed row by row, and look like those of rich, which drew them in 0.1.0."""

import pytest
from rich import box
from rich.console import Console
from rich.table import Table

from slimjobs.deploy.cli.printing.tables import MAX_PADDED_WIDTH, SAMPLE_ROWS, print_table

HEADER = ("ID", "STATUS", "ARGS")


def drawn_by_rich(rows):
    table = Table(*HEADER, box=box.SIMPLE_HEAD, pad_edge=False)
    for row in rows:
        table.add_row(*row)
    console = Console(width=1000, highlight=False, markup=False, color_system=None)
    with console.capture() as drawn:
        console.print(table)
    return "".join(line.rstrip() + "\n" for line in drawn.get().splitlines())


@pytest.mark.parametrize(
    "rows",
    [
        [("a", "", "")],
        [("a", "Succeeded", "[bold]x"), ("long identifier", "", "y")],
        [("日本語", "é", "z"), ("b", "Queued", "")],
        [("a", "Queued", "y" * MAX_PADDED_WIDTH)],
    ],
)
def test_table_looks_like_that_of_rich(rows, capsys):
    assert print_table(HEADER, iter(rows), "nothing")
    assert capsys.readouterr().out == drawn_by_rich(rows)


@pytest.mark.parametrize("cell", ["word " * 100 + "end", "y" * 300, "日本 " * 90 + "語"], ids=["words", "word", "wide"])
def test_long_cell_stays_whole_on_its_line_and_pads_no_other_row_to_its_width(cell, capsys):
    print_table(HEADER, [("a", cell, "x"), ("b", "Queued", "y")], "nothing")
    *_, long, short, _ = capsys.readouterr().out.splitlines()
    assert long == f" a    {cell}   x"
    assert short == f" b    {'Queued':{MAX_PADDED_WIDTH}}   y"


def test_long_table_is_printed_before_its_last_row_arrives(capsys):
    def rows():
        yield from [("a", "b", "c")] * (SAMPLE_ROWS + 1)
        assert capsys.readouterr().out.count(" a    b            c\n") == SAMPLE_ROWS + 1
        yield ("wider", "b", "c")
        yield ("a", "b", "c")

    print_table(HEADER, rows(), "nothing", reserved=(0, 10))
    assert capsys.readouterr().out == " wider   b            c\n a       b            c\n\n"


def test_empty_table_prints_only_a_message(capfd):
    assert not print_table(HEADER, iter(()), "nothing")
    assert capfd.readouterr() == ("", "nothing\n")
