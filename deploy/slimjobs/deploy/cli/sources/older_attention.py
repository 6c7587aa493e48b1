"""Derives what needs attention from nodes up to 0.4.0, which lack `GET /attention`. The entries have fewer fields."""

from __future__ import annotations

from collections.abc import Iterator

from slimjobs.client import Client, RequestRefused
from slimjobs.core.attention import AttentionKind, AttentionSeverity
from slimjobs.deploy.cli.client import Row, read_json
from slimjobs.deploy.cli.printing.run_text import job_notes
from slimjobs.deploy.cli.printing.tables import local_time
from slimjobs.deploy.cli.sources.service_status import read_jobs


def derive_attention(client: Client) -> list[Row]:
    """The faults that such a node knows of."""
    problems: list[str] = []
    failures = _last_failures(client, problems)
    with read_json(client, "/jobs/status") as reader:
        of_jobs = [each for job in read_jobs(reader, problems) for each in _job_faults(job, failures.get(job["Name"]))]
    repeated = tuple(f"Job '{each['Job']}' is overdue" for each in of_jobs)
    return [*(_fault(None, text) for text in problems if not text.startswith(repeated)), *of_jobs]


def _last_failures(client: Client, problems: list[str]) -> dict[str, Row]:
    """The failed run of each job whose last outcome is a failure.

    If the history is unavailable, a line about that is added to `problems`.
    """
    try:
        recent = client.request("GET", "/jobs/recent?limit=1").body
    except RequestRefused as refused:
        problems.append(f"Failed runs cannot be listed: {refused}")
        return {}
    return {each["Job"]: run for each in recent for run in each["Runs"] if run["Status"] == "Failed"}


def _job_faults(job: Row, failure: Row | None) -> Iterator[Row]:
    if failure is not None:
        yield {
            **_fault(job["Name"], f"last run failed at {local_time(failure['FinishTimestamp'])}"),
            "Kind": AttentionKind.RUN_FAILED,
            "Remedy": f"slimjobs show {failure['Id']}",
            "Subject": failure["Id"],
            "Timestamp": failure["FinishTimestamp"],
        }
    if stuck := next((run for run in job["Active"] if run["Status"] == "ImagePullBackOff"), None):
        yield _fault(job["Name"], f"its image cannot be pulled; slimjobs show {stuck['Id']}")
    yield from (_fault(job["Name"], note) for note in job_notes(job))


def _fault(job: str | None, text: str) -> Row:
    return {"Kind": AttentionKind.PROBLEM, "Severity": AttentionSeverity.FAULT, "Job": job, "Text": text}
