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
            for _ in reader.member("Schedules"):
                for count, row in enumerate(reader.values(), 1):
                    if count == SCHEDULES_IN_STATUS:
                        shortened.append(row["Name"])
                    yield row


def read_jobs(reader: JsonReader, problems: list[str]) -> Iterator[Row]:
    """The definitions of a status, without their schedules. Its problems and paused pools are added to `problems`."""
    for key in reader.members():
        if key == "Definitions":
            for _ in reader.elements():
                definition = {}
                for field in reader.members():
                    if field == "Schedules":
                        reader.skip()
                    else:
                        definition[field] = reader.value()
                yield definition
        elif key == "Pools":
            paused = (each for each in reader.value() if each["Pause"])
            problems += (f"The pool '{each['Name']}' is {run_text.restriction_text(each['Pause'])}" for each in paused)
        elif key == "Problems":
            problems += reader.value()
        else:
            reader.skip()
