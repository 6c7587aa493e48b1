"""The table of a job's runs, and the table of all jobs."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from slimjobs.client.json_reader import JsonReader
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.printing import run_text
from slimjobs.deploy.cli.printing.tables import local_time, print_table
from slimjobs.deploy.cli.sources.service_status import read_jobs
from slimjobs.deploy.streams import print_stderr, printable
lazy from slimjobs.deploy.cli.printing.json_stream import print_chunks

RUN_COLUMNS: Final = {
    "ID": 16,
    "STATUS": len("ImagePullBackOff"),
    "POSITION": 0,
    "QUEUED": 24,
    "STARTED": 24,
    "FINISHED": 24,
    "ATTEMPTS": 0,
    "REASON": 0,
    "NOTE": 0,
}
"""The columns and their minimum widths.

The widths of a long list are measured on its first rows, whose cells are mostly empty.
"""

STATUS_DEPTH: Final = 4
"""The depth of a run or schedule in the JSON of the status: list of jobs, job, list of runs or schedules, element."""


def print_runs(name: str, rows: Iterable[Row], selection: str = "") -> bool:
    """Print runs as a table; False if there are none. `selection` is appended to the message "no runs of ..."."""
    nothing = f"no runs of '{name}'{selection}"
    return print_table([*RUN_COLUMNS], map(_columns, rows), nothing, [*RUN_COLUMNS.values()], optional_last=True)


def _columns(row: Row) -> tuple[str, ...]:
    position = str(row["PositionInQueue"]) if row["PositionInQueue"] > 0 else ""
    times = (row["InQueueTimestamp"], run_text.start_ms(row), row["FinishTimestamp"])
    attempts = str(row["Attempts"] or "")
    return (
        row["Id"],
        run_text.status_text(row),
        position,
        *map(local_time, times),
        attempts,
        run_text.reason_text(row),
        ", ".join(run_text.run_notes(row)),
    )


def print_status(reader: JsonReader, as_json: bool) -> bool:
    """Print the status from `reader`, with a line for each job. Returns False if it has printed "no jobs"."""
    if as_json:
        print_chunks(reader.chunks(STATUS_DEPTH))
        return True
    problems: list[str] = []
    rows = (
        (
            each["Name"],
            str(each["Queued"]),
            f"{each['Occupied']} of {each['NumberParallelJob']}",
            each["Visibility"],
            f"{run_text.status_text(ended)} {local_time(ended['FinishTimestamp'])}"
            if (ended := each.get("LastEnded"))
            else "",
            "; ".join(run_text.job_notes(each)),
        )
        for each in read_jobs(reader, problems)
    )
    header = ("NAME", "QUEUED", "SLOTS HELD", "VISIBILITY", "LAST ENDED", "NOTE")
    has_jobs = print_table(header, rows, empty_message="no jobs", optional_last=True)
    for problem in problems:
        print_stderr(printable(problem))
    return has_jobs
