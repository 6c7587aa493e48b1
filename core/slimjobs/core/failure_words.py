"""Says why a run failed in the user's words: "exit 1", "timed out after 90 min", "out of memory".

The node puts them into `GET /runs?tail`. For events, and for rows without them, `lib/causes.js` has the plain reasons.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from slimjobs.core.terminal_text import plain_text
from slimjobs.core.timeouts import timeout_text

Row = Mapping[str, Any]
"""A run as `GET /runs` gives it."""

ERROR_TAIL_LINES: Final = 1
"""The `tail` that gives a run its `ErrorLine`. With 0, the node reads no output."""

_RUN_WORDS: Final = {
    "BackgroundKilled": "background work killed",
    "BackoffLimitExceeded": "no attempts left",
    "Cancelled": "cancelled",
    "ClusterRecovered": "outcome lost in a recovery",
    "ContainerLost": "container lost",
    "CreateRejected": "could not be created",
    "DeadlineExceeded": "timed out",
    "Failed": "no reason given",
    "FailedIndexes": "some of its pods failed",
    "ImagePullBackOff": "image could not be pulled",
    "Interrupted": "stopped from outside",
    "ItemsFailed": "items failed",
    "JobVanished": "deleted from outside",
    "MaxFailedIndexesExceeded": "too many of its pods failed",
    "PodFailurePolicy": "ended by its failure policy",
    "StartDeadlineExceeded": "did not start in time",
}
"""The reasons of runs. An attempt can end with some of them too."""

_ATTEMPT_WORDS: Final = {
    "ContainerCannotRun": "could not start",
    "ContainerStatusUnknown": "container lost",
    "DeletionByPodGC": "machine lost",
    "DeletionByTaintManager": "evicted",
    "Evicted": "evicted",
    "EvictionByEvictionAPI": "evicted",
    "KeeperLost": "its supervisor was killed",
    "Lost": "disappeared",
    "NodeLost": "node stopped or lost",
    "NodeShutdown": "machine shut down",
    "OOMKilled": "out of memory",
    "PodDeleted": "pod deleted",
    "PreemptionByScheduler": "preempted",
    "StartError": "could not start",
    "Terminated": "machine shut down",
    "TerminationByKubelet": "evicted",
}
"""The reasons that only attempts have."""

_INIT_FAILED: Final = "init container failed"

_ENDED_BY_ATTEMPT: Final = ("BackoffLimitExceeded", "PodFailurePolicy")
"""The reasons of a run whose cause is the end of its last attempt."""

_PLAIN_EXITS: Final = ("", "Error", "Completed")
"""The reasons of an attempt whose exit code says more."""

_LAST_ATTEMPT: Final = re.compile(
    r"(?:attempt(?: \d+)? failed|attempts failed, the last|try \d+ of \d+ failed[^:]*(?=: [A-Z])): "
    r"(?P<reason>[\w:]+)(?: with exit code -?\d+)?(?: \((?P<detail>.*)\))?",
    re.DOTALL,
)
_ATTEMPT_COUNT: Final = re.compile(r"(\d+) attempts failed, the last: ")
_TRY: Final = re.compile(r"(?P<number>try \d+ of \d+) failed(?P<remark>[^:]*)(?:: )?")

_NEVER_STARTED: Final = re.compile(r"; it never started: (?P<cause>.+)", re.DOTALL)
"""In the failure of a timeout."""


def cause_text(run: Row) -> str:
    """The cause of a failed run of `GET /runs`. A reason that has no words here stays as it is.

    Only `Failure`, which comes with the parameter `tail`, tells why the last attempt ended.
    """
    reason: str = run["Reason"]
    if reason == "DeadlineExceeded" and cause_detail(run):
        return "timed out before it started"
    if reason == "DeadlineExceeded":
        return timeout_text(run.get("StartTimestamp", -1), run.get("FinishTimestamp", -1))
    items = run.get("Progress")
    if reason == "ItemsFailed" and items and items["Failed"]:
        return f"{items['Failed']:,} of {items['Total']:,} item{'' if items['Total'] == 1 else 's'} failed"
    if reason in _ENDED_BY_ATTEMPT:
        if of_attempt := attempt_words(_attempt_reason(run)):
            return of_attempt
        if run.get("ExitCode"):
            return f"exit {run['ExitCode']}"
    return reason_words(reason)


def failure_text(run: Row) -> str:
    """The cause with what else `Failure` tells, as in "exit 7, in the last of 2 attempts"."""
    text = cause_text(run)
    if detail := cause_detail(run):
        text += f" ({detail})"
    failure = run.get("Failure", "")
    if attempts := _ATTEMPT_COUNT.search(failure):
        text += f", in the last of {attempts[1]} attempts"
    if this_try := _TRY.search(failure):
        text += f", in {this_try['number']}{this_try['remark']}"
    return text


def cause_detail(run: Row) -> str:
    """What the service has recorded beyond `cause_text`, such as why an image could not be pulled. It may be empty."""
    reason = run["Reason"]
    failure: str = run.get("Failure", "")
    if reason == "DeadlineExceeded" and (never_started := _NEVER_STARTED.search(failure)):
        return never_started["cause"]
    if reason in ("DeadlineExceeded", "ItemsFailed"):
        return ""
    if reason == "BackoffLimitExceeded" and (last_attempt := _LAST_ATTEMPT.search(failure)):
        return last_attempt["detail"] or ""
    return _TRY.sub("", failure.removeprefix(reason).removeprefix(": "), count=1)


def error_detail(run: Row) -> str:
    """What a run of `GET /runs?tail` has beside its cause."""
    if "Cause" not in run:  # an older node has listed it
        output = plain_text(run.get("Output") or "") if output_has_error(run) else ""
        return output.strip().rpartition("\n")[2].expandtabs() or cause_detail(run)
    return ": ".join(filter(None, (run.get("CauseDetail"), run.get("ErrorLine"))))


def attempt_text(reason: str, exit_code: int | None) -> str:
    """Such as "exit 3" or "out of memory"."""
    return attempt_words(reason) or ("no reason given" if exit_code is None else f"exit {exit_code}")


def reason_words(reason: str) -> str:
    return _RUN_WORDS.get(reason) or _ATTEMPT_WORDS.get(reason, reason)


def attempt_words(reason: str) -> str:
    """Why an attempt ended. Empty if it simply exited."""
    if reason.startswith("Init:"):
        return _INIT_FAILED
    return "" if reason in _PLAIN_EXITS else reason_words(reason)


def depends_on_attempt(run: Row) -> bool:
    """Whether `cause_text` needs the run's `Failure` and `ExitCode`, which some lists lack."""
    return run["Reason"] in _ENDED_BY_ATTEMPT or (run["Reason"] == "DeadlineExceeded" and not run.get("Attempts"))


def run_reason_for(words: str) -> str | None:
    """The service's reason of a run whose cause is shown in these words. None for any other text."""
    if words.startswith("timed out"):
        return "DeadlineExceeded"
    if words.endswith(("item failed", "items failed")):
        return "ItemsFailed"
    for reason, shown in _RUN_WORDS.items():
        if shown == words:
            return reason
    is_of_attempt = words in (*_ATTEMPT_WORDS.values(), _INIT_FAILED) or re.fullmatch(r"exit -?\d+", words)
    return "BackoffLimitExceeded" if is_of_attempt else None


def output_has_error(run: Row) -> bool:
    """`has_own_error` for a run with its `Failure`."""
    return has_own_error(run["Reason"], _attempt_reason(run))


def has_own_error(reason: str, attempt_reason: str) -> bool:
    """Whether the output of a run's last attempt can have its error."""
    return reason in _ENDED_BY_ATTEMPT and may_print_error(attempt_reason)


def may_print_error(attempt_reason: str) -> bool:
    """A killed program has printed only its progress."""
    return attempt_reason in (*_PLAIN_EXITS, "StartError")


def _attempt_reason(run: Row) -> str:
    found = _LAST_ATTEMPT.search(run.get("Failure", ""))
    return found["reason"] if found else ""
