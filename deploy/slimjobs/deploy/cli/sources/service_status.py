"""Reads `GET /jobs/status` one job at a time."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.client import Client
from slimjobs.client.json_reader import JsonReader
from slimjobs.deploy.cli.client import Row, read_json
lazy from slimjobs.deploy.cli.printing import run_text

SCHEDULES_IN_STATUS: Final = 100
"""`GET /jobs/status` has at most so many schedules of each definition."""


def job_names(client: Client) -> set[str]:
    """The names of the defined jobs that the caller may see."""
    with read_json(client, "/jobs/status") as reader:
        return {each["Name"] for each in read_jobs(reader, [])}


def read_schedules(reader: JsonReader, shortened: list[str]) -> Iterator[Row]:
    """The schedules in the status. Appends the jobs to `shortened` at which its limit is reached."""
    for _ in reader.member("Definitions"):
        for _ in reader.elements():
            for count, row in enumerate(_schedules_of_job(reader), 1):
                if count == SCHEDULES_IN_STATUS:
                    shortened.append(row["Name"])
                yield row


def _schedules_of_job(reader: JsonReader) -> Iterator[Row]:
    if (job := reader.short_object()) is not None:
        yield from job["Schedules"]
    else:
        for _ in reader.member("Schedules"):
            yield from reader.values()


def _job_without_schedules(reader: JsonReader) -> Row:
    if (job := reader.short_object()) is not None:
        job.pop("Schedules", None)
        return job
    job = {}
    for field in reader.members():
        if field == "Schedules":
            reader.skip()
        else:
            job[field] = reader.value()
    return job


def read_jobs(reader: JsonReader, problems: list[str]) -> Iterator[Row]:
    """The definitions of a status, without their schedules. Its problems and paused pools are added to `problems`."""
    for key in reader.members():
        if key == "Definitions":
            for _ in reader.elements():
                yield _job_without_schedules(reader)
        elif key == "Pools":
            paused = (each for each in reader.value() if each["Pause"])
            problems += (f"The pool '{each['Name']}' is {run_text.restriction_text(each['Pause'])}" for each in paused)
        elif key == "Problems":
            problems += reader.value()
        else:
            reader.skip()
