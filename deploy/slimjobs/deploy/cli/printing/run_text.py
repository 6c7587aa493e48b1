"""Parts of a run in a few words, as several commands print them."""

from __future__ import annotations

from collections.abc import Iterator
lazy import shlex

from slimjobs.client import GroupProgress, JobRun
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.printing.tables import duration_text, local_time, with_local_times
from slimjobs.deploy.streams import print_stderr, printable
lazy from slimjobs.core.failure_words import cause_text, failure_text


def status_text(run: Row) -> str:
    """The status for people. To the service, a cancelled run goes on until it has stopped, and has then failed."""
    if run.get("Stopping"):
        return "Stopping"
    if run.get("SucceededLate"):
        return "Succeeded late"
    return "Cancelled" if (run["Status"], run.get("Reason")) == ("Failed", "Cancelled") else str(run["Status"])


def start_ms(run: Row) -> int:
    """`StartTimestamp`, or -1 for a run that has only held a slot. A group makes no attempts."""
    has_started = run["Attempts"] or "Progress" in run or run["Status"] == "Succeeded"
    return int(run["StartTimestamp"]) if has_started else -1


def reason_text(run: Row) -> str:
    """The cell of a table, as far as it adds to `status_text`: the API's name, and the cause of a failure in words."""
    reason: str = run["Reason"]
    if status_text(run) in ("Stopping", "Cancelled"):
        return ""
    cause = cause_text(run) if run["Status"] == "Failed" else reason
    return reason if cause == reason else f"{reason} ({cause})"


def failure_words(run: JobRun) -> str:
    """Why a failed run has failed."""
    return failure_text({**run.raw, "Failure": run.raw.get("Failure") or run.failure or ""})


def outcome_text(run: JobRun) -> str:
    """The status, and for a failed run the reason."""
    reason = run.failure or run.reason
    if status_text(run.raw) == "Cancelled":
        return printable(reason[:1].lower() + reason[1:])
    if run.succeeded_late:
        return f"succeeded {duration_text(run.raw['FinishTimestamp'] - run.raw['DoneByTimestamp'])} after its deadline"
    if run.status == "Failed":
        reason = failure_words(run)
    return printable(f"{run.status.lower()}{f': {reason}' if reason else ''}")


def result_lines(run: JobRun) -> list[str]:
    """The run's result under a label, safe for a terminal. Empty if it has none."""
    if run.result is None:
        return []
    label = "result (truncated):" if run.result_truncated else "result:"
    lines = [printable(line) for line in run.result.expandtabs().splitlines()]
    return [f"{label} {lines[0]}"] if len(lines) == 1 else [label, *(f"| {line}" for line in lines)]


def report_warnings(run: JobRun) -> None:
    """Print the warnings of a run's attempts on stderr, and say if its result is not what the job wrote."""
    for warning in run.warnings:
        print_stderr(printable(f"slimjobs: {run.ref}: {warning}"))
    if run.result_masked:
        print_stderr(f"slimjobs: {run.ref}: its result is masked: *** stands for the value of a secret")


def report_status(name: str, run: JobRun) -> None:
    """Say on stderr where a run stands; while it waits, with the reason."""
    status = status_text(run.raw).lower()
    text = f"queued, number {run.position}" if status == "queued" and run.position else status
    why = f": {with_local_times(run.why[0].detail)}" if run.why else ""
    if (estimate := local_time(run.raw.get("EstimatedStartTimestamp", -1))) and estimate not in why:
        text += f", expected to start at {estimate}"
    print_stderr(printable(f"{name} is {text}{why}"))


def command_text(definition: Row) -> str:
    """The image, command and arguments of a definition."""
    if jobs := definition.get("GroupOf"):
        return f"group of {', '.join(jobs)}"
    words = (*definition.get("Command", ()), *definition["Args"])
    return " ".join(filter(None, (definition["Image"], shlex.join(words))))


def parameter_words(row: Row) -> list[str]:
    """`NAME=value` for each parameter of a run or schedule; only the name if its value is hidden."""
    values = row.get("Parameters") or {}
    return [name if value is None else f"{name}={shlex.quote(value)}" for name, value in values.items()]


def input_text(run: Row) -> str:
    """The arguments and parameters of a run of the history."""
    return " ".join((*map(shlex.quote, run["Args"]), *parameter_words(run)))


def cpu_text(seconds: float) -> str:
    """A processor time such as 4ms or 2m05s."""
    milliseconds = round(seconds * 1000)
    return f"{milliseconds}ms" if milliseconds < 1000 else duration_text(milliseconds)


def memory_text(size: int) -> str:
    return f"{size / 2**20:.1f} MiB" if size < 2**30 else f"{size / 2**30:.1f} GiB"


def usage_text(row: Row) -> str:
    """The processor time and the peak memory of a run or an attempt, as far as they are known."""
    amounts = (("CpuSeconds", "CPU time", cpu_text), ("PeakMemoryBytes", "peak memory", memory_text))
    return ", ".join(f"{label} {text(row[key])}" for key, label, text in amounts if key in row)


def progress_text(progress: GroupProgress) -> str:
    counts = ((progress.failed, "failed"), (progress.running, "running"))
    return f"{progress.ended:,} of {progress.total:,} ended" + "".join(f", {n:,} {state}" for n, state in counts if n)


def run_notes(run: Row) -> Iterator[str]:
    """The fields that only some runs have."""
    if day := run.get("ScheduledDate"):
        yield f"day {day}"
    if progress := run.get("Progress"):
        yield progress_text(GroupProgress(progress))
    if group := run.get("Group"):
        yield f"item of {group}"
    if priority := run.get("Priority"):
        yield f"priority {priority}"
    if due := local_time(run.get("NotBeforeTimestamp", -1)):
        yield f"due {due}"
    if deadline := local_time(run.get("DoneByTimestamp", -1)):
        yield f"deadline {deadline}"
    if estimate := local_time(run.get("EstimatedStartTimestamp", -1)):
        yield f"estimated start {estimate}"
    if original := run.get("RetryOf"):
        yield f"retry of {original}"
    if requeues := run.get("Requeues"):
        yield f"try {requeues + 1}"
    if next_try := run.get("RequeuedAs"):
        yield f"requeued as {next_try}"
    elif run.get("Retried"):
        yield "retried"
    if replacement := run.get("ReplacedBy"):
        yield f"replaced by {replacement}"
    if key := run.get("ConcurrencyKey"):
        yield f"key {printable(key)}"
    if parent := run.get("Parent"):
        yield f"follow-up of {parent}"


def job_notes(job: Row) -> Iterator[str]:
    """Whether a job of `GET /jobs/status` is overdue, paused or limited."""
    if (since := job.get("OverdueSinceTimestamp", -1)) >= 0:
        yield f"overdue since {local_time(since)}"
    yield from (restriction_text(job[key]) for key in ("Pause", "Limit") if job.get(key))


def restriction_text(restriction: Row | None) -> str:
    """The pause or the limit of a queue, with its end and its reason; empty for None."""
    if restriction is None:
        return ""
    what = f"limited to {restriction['Limit']}" if "Limit" in restriction else "paused"
    until = local_time(restriction["Until"])
    return f"{what}{until and f' until {until}'}{restriction['Reason'] and ': '}{restriction['Reason']}"


def warn_if_partial(run: Row) -> None:
    """Say on stderr that the history lacks details of this run, if it does."""
    if run.get("Partial"):
        name = f"{run['Job']}/{run['Id']}"
        print_stderr(f"slimjobs: incomplete: {name} began before the history, overlaps a gap, or had too many events")


def actor_text(row: Row) -> str:
    """The caller of a run or change in a few words; empty if unknown. `--json` has all its fields."""
    actor = row.get("Caller")
    if not actor:
        return f"schedule {row['Schedule']}" if row.get("Schedule") else ""
    if actor["Kind"] == "Schedule":
        return f"schedule {actor.get('Schedule', '')}"
    name = next((actor[key] for key in ("User", "Name", "Pod", "ServiceAccount") if key in actor), "")
    node = f"on {actor['Node']}" if "Node" in actor else ""
    kind = actor["Kind"].lower() if actor.get("Role", "admin") == "admin" else actor["Role"]
    where = f"{kind} {actor.get('Address', node)}".strip()
    return f"{name} ({where})" if name else where
