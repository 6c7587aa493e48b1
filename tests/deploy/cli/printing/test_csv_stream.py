"""The count of an export's rows does not depend on their text, or on where the blocks end."""

import csv
import io

from hypothesis import given
from hypothesis import strategies as st

from slimjobs.deploy.cli.printing.csv_stream import CsvCount


@given(st.lists(st.lists(st.text('a,"\r\né'), min_size=1, max_size=3), max_size=5), st.integers(1, 40))
def test_rows_and_changes_are_counted(changes, block_size):
    rows = [(7, "at", "Queue", name, "", "Paused", text) for name, texts in enumerate(changes) for text in texts]
    csv.writer(file := io.StringIO()).writerows([("Index", "At"), *rows])
    content, count = file.getvalue().encode(), CsvCount()
    for start in range(0, len(content), block_size):
        count.add(content[start : start + block_size])
    assert (count.items, count.rows) == (len(changes), len(rows))
