"""Whatever stops a pod, slimjobs does at least what a plain Job does, and keeps the evidence.

Each way to stop is tried on these programs, side by side:

    exits-0, exits-143   exit with this code after SIGTERM, with their work undone
    exits-0-at-once      does not wait until the controller has counted the stop
    ignores              has no handler, and is killed after its grace period
    finishes             works on after SIGTERM, and finishes within its grace period

By default, slimjobs must get the work done wherever the plain Job does, and never with two pods at a time. Forced
deletions and the jobs that keep `podReplacementPolicy: Failed` are exempt.

Where Kubernetes decides by a race whether to retry, two Jobs cannot be compared. That holds for a program that exits at
once, and for a full `emptyDir`. There, a success with its work undone must have a warning.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import NamedTuple
from unittest.mock import ANY

from tests.e2e.kubelet.support import stops
from tests.e2e.kubelet.support.installation import new_installation
from tests.e2e.kubelet.support.ledger import over_limit
from tests.e2e.kubelet.support.trials import LATE_SECONDS, TAINT, Trials

WAYS_AT_ONCE = 7  # about 40 pods, which two processors can serve
INSTALLATIONS = {"gated": {}, "absent": {}, "ungated": {"SlimFaas__GatePods": "false"}}
IGNORE_DISRUPTIONS = {"rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]}


class Outcome(NamedTuple):
    """How a run ends: `Succeeded` or the reason of its failure, and each attempt's exit code or one of `REASONS`."""

    result: str
    attempts: tuple[str | int, ...]
    has_warning: bool = False


def retried(*stopped):
    return Outcome("Succeeded", (*stopped, 0))


def failed(reason):
    return {program: Outcome(reason, (end,)) for program, end in {**ENDS, "exits-0-at-once": "Interrupted"}.items()}


REASONS = ("Interrupted", "Lost")
ENDS = {"exits-0": "Interrupted", "exits-143": 143, "ignores": 137}
RETRIED = {program: retried(end) for program, end in ENDS.items()}
SUCCEEDS = Outcome("Succeeded", (0,))
WARNS = SUCCEEDS._replace(has_warning=True)
INTERRUPTED = Outcome("Interrupted", ("Interrupted",))
RACE = None
"""The outcome depends on a race within Kubernetes, so only the rules that hold for every outcome apply."""
NOT_RETRIED = {"exits-0": INTERRUPTED, "exits-143": RETRIED["exits-143"]}


class Row(NamedTuple):
    """A way to stop, and the outcome of each program."""

    way: stops.Way
    outcomes: dict[str, Outcome | None]
    keeps_output: bool = True
    is_exempt: bool = False  # a plain Job may get more done


def exempt(outcomes, way=stops.EVICTION, **keys):
    has_failed_attempts = not {SUCCEEDS, WARNS} & {*outcomes.values()}
    return Row(way._replace(keys=keys), outcomes, keeps_output=has_failed_attempts, is_exempt=True)


TABLE = {
    "evict": Row(stops.EVICTION, {**RETRIED, "finishes": RETRIED["exits-0"], "exits-0-at-once": RACE}),
    "delete": Row(stops.DELETION, {**RETRIED, "exits-0-at-once": RACE}),
    "preempt": Row(stops.PREEMPTION, RETRIED),
    "taint": Row(stops.NO_EXECUTE, RETRIED),
    "drain": Row(stops.DRAIN, RETRIED),  # no other machine can take the pods
    "absent": Row(stops.UNOBSERVED_EVICTION, dict.fromkeys(ENDS, retried("Lost")), keeps_output=False),
    "twice": Row(
        stops.EVICTION._replace(stops=2, keys={"BackoffLimit": 1}),
        {
            "exits-0": Outcome("Interrupted", ("Interrupted",) * 2),
            "exits-143": Outcome("BackoffLimitExceeded", (143,) * 2),
        },
    ),
    "deadline": Row(stops.DEADLINE, failed("DeadlineExceeded")),
    "cancel": Row(stops.CANCEL, failed("Cancelled")),
    "second": Row(stops.SECOND_CONTAINER, RETRIED, keeps_output=False),
    "late": Row(stops.EVICTION_AFTER_EXIT, {"finishes": SUCCEEDS}, keeps_output=False),
    # The kubelet and the kernel stop a container without deleting its pod.
    "liveness": Row(stops.LIVENESS, {**RETRIED, "exits-0": WARNS}, keeps_output=False),
    "restart": Row(
        stops.LIVENESS._replace(keys={"RestartPolicy": "OnFailure"}),
        dict.fromkeys(ENDS, retried(ANY)),  # after a quick restart, the first exit code may never be seen
        keeps_output=False,
    ),
    "memory": Row(stops.OUT_OF_MEMORY, {"exits-0": WARNS, "exits-143": retried(143)}, keeps_output=False),
    # Ordinary successes.
    "alone": Row(stops.NO_STOP, {"finishes": SUCCEEDS}, keeps_output=False),
    "sidecar": Row(stops.SIDECAR, {"finishes": SUCCEEDS}, keeps_output=False),
    # The pod's object vanishes while its program runs.
    "force": Row(stops.FORCED_DELETION, dict.fromkeys(ENDS, RACE), keeps_output=False, is_exempt=True),
    # These Jobs replace only a pod that has failed.
    "no-retry": exempt({"exits-0": INTERRUPTED}, BackoffLimit=0),
    "policy": exempt(NOT_RETRIED, PodFailurePolicy=IGNORE_DISRUPTIONS),
    "on-stop": exempt({"finishes": SUCCEEDS}, FinishesOnStop=True),
    "stop-side": exempt(NOT_RETRIED, StopSidecars=True),
    "no-gate": exempt(NOT_RETRIED, stops.EVICTION._replace(installation="ungated")),
    "no-gate-2nd": exempt({"exits-0": WARNS}, stops.SECOND_CONTAINER._replace(installation="ungated")),
    # After an exit with 0, the kubelet calls only some of these pods `Succeeded`, so there are several.
    "empty-dir": Row(stops.FULL_EMPTY_DIR, {**dict.fromkeys(ENDS, retried(ANY)), "exits-0": RACE}, keeps_output=False),
    **{f"empty-dir-{n}": Row(stops.FULL_EMPTY_DIR, {"exits-0-at-once": RACE}, keeps_output=False) for n in (2, 3)},
}


def outcome_of(run):
    ends = tuple(each["Reason"] if each["Reason"] in REASONS else each["ExitCode"] for each in run["AttemptList"])
    return Outcome(run["Reason"] or run["Status"], ends, bool(run.get("Warnings")))


def is_done(attempts):
    return any(each.state == "finished" for each in attempts)


def findings(trials, row, program):
    """The rules, each with its evidence of a violation. That is empty if the rule holds."""
    seen, expected = trials.evidence(program), row.outcomes[program]
    outcome = outcome_of(seen.run)
    if expected is not RACE:
        yield "ends as the table says", outcome != expected and outcome
        if not row.is_exempt:
            is_worse = is_done(seen.plain_attempts) and not is_done(seen.attempts)
            yield "does the work that a plain Job does", is_worse and (seen.attempts, seen.plain_attempts)
    is_silent = outcome.result == "Succeeded" and not outcome.has_warning
    yield "warns of a success whose work is undone", is_silent and not is_done(seen.attempts) and seen.attempts
    if row.way is not stops.FORCED_DELETION:
        yield "has one pod at a time", over_limit(seen.attempts, 1)
        yield "holds its slot", [a for a in seen.next_attempts if any(b.last > a.first for b in seen.attempts)]
    if row.way is stops.EVICTION_AFTER_EXIT:
        yield "starts no replacement", seen.attempts[1:]
    is_ordinary = outcome_of(seen.next_run) == SUCCEEDS and is_done(seen.next_attempts)
    yield "is followed by an ordinary success", not is_ordinary and (outcome_of(seen.next_run), seen.next_attempts)
    for attempt in range(1, row.way.stops + 1) if row.keeps_output else ():
        output, printed = trials.output(program, attempt), "starting\n" + "stopping\n" * (program != "ignores")
        yield f"keeps the output of attempt {attempt}", output != printed and repr(output)


def violations(all_trials):
    return {
        f"{each.name}-{program} {rule}": evidence
        for each in all_trials
        for program in TABLE[each.name].outcomes
        for rule, evidence in findings(each, TABLE[each.name], program)
        if evidence
    }


def install(nodes, all_trials, settings):
    nodes.create_token()
    nodes.install_chart(
        replicas=1,
        configuration={
            "Configurations": {job: keys for each in all_trials for job, keys in each.definitions().items()}
        },
        accessTokensSecret="access",
        resources={"requests": {"cpu": "100m"}},
        tolerations=[TAINT],
        settings=settings,
    )


def test_no_stop_ends_worse_than_for_a_plain_job(cluster, tmp_path):
    all_trials = [Trials(name, row.way, [*row.outcomes], cluster, tmp_path / name) for name, row in TABLE.items()]
    with ExitStack() as installed:
        kubeconfig = cluster.plane.kubeconfig("admin")
        nodes = {name: installed.enter_context(new_installation(kubeconfig)) for name in INSTALLATIONS}
        for name, settings in INSTALLATIONS.items():
            install(nodes[name], [each for each in all_trials if each.way.installation == name], settings)
        for each in nodes.values():
            each.until_ready(1)
        with ThreadPoolExecutor(WAYS_AT_ONCE) as threads:
            [*threads.map(lambda trials: trials.play(nodes[trials.way.installation]), all_trials)]
        deadline = time.monotonic() + LATE_SECONDS
        while (found := violations(all_trials)) and time.monotonic() < deadline:
            time.sleep(5)
        assert not found, "\n".join(f"{rule}: {evidence}" for rule, evidence in found.items())
        for each in nodes.values():
            each.until_ready(1)  # no node has been restarted, for example for lack of memory
