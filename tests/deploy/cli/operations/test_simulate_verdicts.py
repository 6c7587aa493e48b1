"""Whether `slimjobs simulate` finds the work that does not get done, and only that."""

import json
from collections import Counter
from random import Random
from typing import NamedTuple

import pytest

from slimjobs.deploy.cli.operations.simulate.command import simulate
from tests.deploy.cli.support.forecasts import HOURLY, START, configuration, invoke, report
from tests.seeds import seeds

DB, IN_DB = {"db": {"Slots": 1}}, {"Pool": "db"}
GROWS = [("GrowingQueue", "a")]


def at(expression, **keys):
    return {"Schedule": expression, **keys}


def with_group(given, **groups):
    return {
        **given,
        "Configurations": given["Configurations"] | {name: {"GroupOf": each} for name, each in groups.items()},
    }


def notifying(outcome, **receiver):
    """The hourly job `b` notifies the job `a`."""
    given = configuration({"b": HOURLY}, a=receiver, b={"Notify": [{"Webhook": "mail", "On": [outcome]}]})
    return {**given, "Webhooks": {"mail": {"Job": "a"}}}


OFFICE = configuration({"a": at("0 9-16 * * *")}, a={})
URGENT = at("0 */6 * * *", Priority=5, ConcurrencyKey="k")
REPLACING = {**IN_DB, "ReplaceQueued": True}
DAILY, MONTHLY, TWO_SLOTS = at("0 1 * * *"), at("0 12 4 * *"), {"db": {"Slots": 2}}
GROUP_GROWS = [("GrowingQueue", job) for job in "zaxy"]


def group_of_three(schedule=DAILY, **rivals):
    """The group `a` takes twice as long as one of its jobs, since the third waits for one of two slots."""
    jobs = dict.fromkeys((*"xyz", *rivals), IN_DB)
    return with_group(configuration({"a": schedule, **rivals}, TWO_SLOTS, **jobs), a=[*"xyz"])


CASES = {
    "replace kills every run": (
        configuration({"a": at("@hourly", ConcurrencyPolicy="Replace")}, a={}),
        "--takes a=90m",
        [("ReplacedRun", "a")],
        "",
    ),
    "replace kills a few runs": (
        configuration({"a": at("0 1,2,4,6 * * *", ConcurrencyPolicy="Replace")}, a={}),
        "--takes a=90m",
        [],
        "",
    ),
    "queued runs are merged": (
        configuration({"a": at("@hourly", ConcurrencyKey="k")}, a={"ReplaceQueued": True}),
        "--takes a=3h --for 1d",
        [],
        "",
    ),
    "merged runs never start": (
        configuration({"a": at("0 7 * * *", ConcurrencyKey="k"), "b": URGENT}, DB, a=REPLACING, b=REPLACING),
        "--takes b=7h --for 4d",
        [("ReplacedRun", "a")],
        "",
    ),
    "360 hours a week": (
        configuration({"a": at("0 */6 * * 1-5")}, a={}),
        "--takes a=18h --for 7d",
        GROWS,
        "job 'a' gets 215%",
    ),
    "168 hours a week": (configuration({"a": at("0 1 * * 1-5")}, a={}), "--takes a=2016m --for 28d", [], ""),
    "one key": (
        configuration(
            {"a": [at("@hourly", ConcurrencyKey="big"), at("0 */2 * * *", ConcurrencyKey="small")]},
            a={"NumberParallelJob": 5, "NumberParallelPerKey": 1},
        ),
        "--takes a=90m",
        GROWS,
        "key 'big' of the job 'a' gets 150%",
    ),
    "daily urgent run": (
        configuration({"a": [at("0 */6 * * *"), at("0 1 * * *", Priority=9)]}, a={}),
        "--takes a=6h --for 4d",
        GROWS,
        "125%",
    ),
    "backup without its pool": (
        configuration({"a": at("0 3 * * 0"), "b": URGENT}, DB, a=IN_DB, b=IN_DB),
        "--takes b=6h --for 7d",
        GROWS,
        "pool 'db' gets 101%",
    ),
    "backup behind merged runs": (
        configuration({"a": at("0 3 * * 0"), "b": URGENT}, DB, a=IN_DB, b=REPLACING),
        "--takes b=7h --for 7d",
        GROWS,
        "whether the work of b gets done",
    ),
    "empty every night": (OFFICE, "--takes a=2h --from 2030-01-01T16:00Z --for 4d", [], ""),
    "only the day": (
        OFFICE,
        "--takes a=2h --from 2030-01-01T08:30Z",
        [],
        "too short to tell whether the work of a gets done; try --for 4d",
    ),
    "not due": (OFFICE, "", [], "too short to include all schedules of a"),
    "slots fill later": (configuration({"a": HOURLY}, a={"NumberParallelJob": 10}), "--takes a=12h", GROWS, "120%"),
    "failed runs": (configuration({"a": HOURLY}, a={}), "--takes a=20m --fail a", [], ""),
    "attempts": (configuration({"a": HOURLY}, a={"BackoffLimit": 3}), "--takes a=20m --fail a", GROWS, "136%"),
    "tries": (configuration({"a": HOURLY}, a={"Requeue": {"Times": 3}}), "--takes a=20m --fail a", GROWS, "134%"),
    "holds": (
        configuration({"a": at("* * * * *")}, {"db": {"Slots": 2, "MinHoldSeconds": 144}}, a=IN_DB),
        "--for 4m",
        GROWS,
        "pool 'db' gets 120%",
    ),
    "holds that just fit": (
        configuration({"a": at("* * * * *")}, {"db": {"Slots": 2, "MinHoldSeconds": 120}}, a=IN_DB),
        "--for 12m",
        [],
        "",
    ),
    "slow follow-up": (
        configuration({"b": HOURLY}, a={}, b={"OnSuccess": ["a"]}),
        "--takes a=72m --for 4h",
        GROWS,
        "120%",
    ),
    "slow follow-up of runs that are never replaced": (
        configuration(
            {"b": at("@hourly", ConcurrencyPolicy="Replace")}, a={"NumberParallelJob": 4}, b={"OnSuccess": ["a"]}
        ),
        "--takes a=288m --for 7h",
        GROWS,
        "120%",
    ),
    "slow receiver": (notifying("Succeeded", NumberParallelJob=4), "--takes a=288m --for 7h", GROWS, "120%"),
    "slow receiver of failures": (notifying("Failed"), "--takes a=72m --fail b --for 4h", GROWS, "120%"),
    "receiver without notifications": (
        notifying("Failed"),
        "--takes a=72m --for 4h",
        [],
        "slimjobs: --takes has no effect on a: that job has no run in this period\n",
    ),
    "follow-up of a bottleneck": (
        configuration({"a": HOURLY}, a={"OnSuccess": ["b"]}, b={}),
        "--takes a=2h --takes b=90m",
        GROWS,
        "200%",
    ),
    "group waits for tries": (
        with_group(configuration({"a": HOURLY}, b={"Requeue": {"Times": 1, "DelaySeconds": 7200}}), a=["b"]),
        "--fail b --for 12h",
        [*GROWS, ("GrowingQueue", "b")],
        "",
    ),
    "monthly run holds the pool": (
        configuration({"a": at("0 */6 * * *"), "b": at("0 1 1 * *")}, DB, a=IN_DB, b=IN_DB),
        "--takes b=8d --for 7d",
        [],
        "--for 140d",
    ),
    "group of 30 hours": (group_of_three(), "--takes a=15h --for 7d", GROUP_GROWS, ""),
    "group of 30 hours and a monthly job": (
        group_of_three(b=MONTHLY),
        "--takes a=15h --takes b=3h --for 7d",
        GROUP_GROWS,
        "",
    ),
    "group of 30 hours and jobs of each cycle": (
        group_of_three(b=at("0 9 * * 1-5"), c=at("0 0 2 1 *"), d=at("0 */12 * * *")),
        "--takes a=15h --takes c=2h --for 7d",
        GROUP_GROWS,
        "whether the work of b, c, d gets done",
    ),
    "group of 30 hours with an item that may time out": (
        with_group(
            configuration(
                {"a": DAILY, "b": MONTHLY},
                TWO_SLOTS,
                **dict.fromkeys("bxyz", IN_DB),
                w={"ActiveDeadlineSeconds": 3600, "OnFailure": ["c"]},
                c={},
            ),
            a=[*"wxyz"],
        ),
        "--takes a=15h --takes w=1m..61m --for 7d",
        [("GrowingQueue", job) for job in "zawxy"],
        "",
    ),
    "group of 26 hours": (group_of_three(), "--takes a=13h --for 16d", GROUP_GROWS, ""),
    "group of 25 hours and a weekly job": (
        group_of_three(b=at("0 12 * * 0")),
        "--takes a=750m --for 28d",
        GROUP_GROWS,
        "",
    ),
    "group of 30 hours that is first due after a day": (
        group_of_three(at("@daily"), b=MONTHLY),
        "--takes a=15h --for 7d",
        GROUP_GROWS,
        "",
    ),
    "group of 25 hours is not yet a day late": (
        group_of_three(b=MONTHLY),
        "--takes a=750m --for 7d",
        [],
        "too short to tell",
    ),
    "group is slow while a monthly run has one slot": (
        group_of_three(b=at("30 0 1 * *")),
        "--takes a=11h --takes b=10d --for 7d",
        [],
        "too short to tell",
    ),
    "backlog behind a monthly run drains": (
        configuration({"a": DAILY, "b": at("30 0 1 * *")}, DB, a=IN_DB, b=IN_DB),
        "--takes a=18h --takes b=3d --for 7d",
        [],
        "too short to tell",
    ),
    "urgent backlog drains first": (
        configuration(
            {"a": DAILY, "b": at("30 0 1 * *"), "c": at("0 */6 * * *", Priority=5)}, DB, a=IN_DB, b=IN_DB, c=IN_DB
        ),
        "--takes a=1h --takes b=2d --takes c=5h --for 7d",
        [],
        "too short to tell",
    ),
    "busy first week of a month": (
        configuration({"a": DAILY, "b": at("0 0 1-7 * *")}, DB, a=IN_DB, b=IN_DB),
        "--takes a=16h --takes b=16h --for 7d",
        [],
        "too short to tell",
    ),
    "weekly run leaves a follow-up the time to catch up": (
        configuration(
            {"b": at("0 */6 * * *", ConcurrencyKey="k"), "c": at("0 3 * * 2")},
            DB,
            a={},
            b={**REPLACING, "OnSuccess": ["a"]},
            c=IN_DB,
        ),
        "--takes a=11h --takes c=4d --for 7d",
        [],
        "too short to tell",
    ),
}


@pytest.mark.slow_after(5)
@pytest.mark.parametrize(("given", "options", "findings", "note"), CASES.values(), ids=list(CASES))
def test_verdict(given, options, findings, note, capfd):
    result = invoke(given, f"{options} --strict --json")
    assert [(each["Kind"], each["Job"]) for each in json.loads(result.stdout)["Findings"]] == findings
    assert result.exit_code == bool(findings)
    notes = capfd.readouterr().err
    is_whole_text = not note or note.endswith("\n")
    assert notes == note if is_whole_text else note in notes


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("options", "ignored"),
    [
        ("--takes Idle=5m", [("--takes", "idle")]),
        ("--fail idle --fail idle", [("--fail", "idle")]),
        ("--takes a=5m --takes after=5m", []),
        ("--fail a --takes after=5m", [("--takes", "after")]),
        ("--takes both=5m", []),  # the group has no run, but passes its duration on to `a`
        ("--takes both=5m --takes a=1m", [("--takes", "both")]),
    ],
)
def test_option_for_a_job_without_runs_is_named_on_stderr(options, ignored, capfd):
    jobs = configuration({"a": HOURLY}, a={"OnSuccess": ["after"]}, after={}, idle={})
    assert report(with_group(jobs, both=["a", "idle"]), f"{options} --strict")["Findings"] == []
    assert capfd.readouterr().err.splitlines() == [
        f"slimjobs: {option} has no effect on {job}: that job has no run in this period" for option, job in ignored
    ]


UNCLEAR = ", but the period is too short to tell whether all work gets done."


@pytest.mark.parametrize(
    ("options", "headline"),
    [
        (["--takes=a=2h"], f"No findings{UNCLEAR}"),
        (["--takes=a=2h", "--seeds=2"], f"No findings with 2 seeds{UNCLEAR}"),
        (["--takes=a=1m"], "No findings."),
    ],
)
def test_headline_says_that_it_cannot_tell(options, headline, tmp_path, capsys):
    (file := tmp_path / "jobs.json").write_text(json.dumps(OFFICE))
    simulate.main([str(file), "--from=2030-01-01T08:30Z", "--for=3h", "--strict", *options], standalone_mode=False)
    assert capsys.readouterr().out.splitlines()[0] == headline


CALENDARS = [("{} * * * *", 60, 3600), ("0 {} * * *", 24, 86_400), ("0 0 * * {}", 7, 604_800)]
"""A schedule, the number of values in its open field, and its cycle in seconds."""


class Arrival(NamedTuple):
    """A run in each cycle. `needs` has the number of slots of everything in which it takes one."""

    job: str
    second: int
    priority: int
    needs: dict


def generate(random):
    """A configuration, its cycle in seconds, and the runs of one cycle."""
    pattern, values, cycle = random.choice(CALENDARS)
    pools = {"db": random.randint(1, 3), "all": random.choice([2, 4, 100])}
    jobs, schedules, arrivals = {}, {}, []
    for job in "abc"[: random.randint(1, 3)]:
        slots, is_pooled = random.choice([1, 1, 2, 3, 8]), random.random() < 0.6
        jobs[job] = {"NumberParallelJob": slots, "NumberParallelPerKey": 1, **(IN_DB if is_pooled else {})}
        for key in random.sample(["", "", "x", "y"], random.randint(1, 2)):
            due, priority = random.sample(range(values), random.randint(1, 3)), random.choice([0, 0, 5])
            keys = {"Priority": priority, "Args": [str(len(arrivals))], **({"ConcurrencyKey": key} if key else {})}
            schedules.setdefault(job, []).append(at(pattern.format(",".join(map(str, due))), **keys))
            needs = (
                {job: slots, "all": pools["all"]}
                | ({"db": pools["db"]} if is_pooled else {})
                | ({job + key: 1} if key else {})
            )
            arrivals += (Arrival(job, each * cycle // values, priority, needs) for each in due)
    return configuration(schedules, {name: {"Slots": each} for name, each in pools.items()}, **jobs), cycle, arrivals


def highest_load(arrivals, seconds, cycle):
    loads = Counter()
    for each in arrivals:
        loads.update({name: seconds[each.job] / slots / cycle for name, slots in each.needs.items()})
    return max(loads.values())


def empties_in_each_cycle(arrivals, seconds, cycle, cycles=50):
    """Works the runs off, the most urgent and then the oldest first."""
    coming = sorted(
        ((n * cycle + each.second, each) for n in range(cycles) for each in arrivals), key=lambda each: each[0]
    )
    queue, active, emptied = [], [], set()
    while coming:
        now = min(time for time, _ in (coming[0], *active))
        active = [(end, run) for end, run in active if end > now]
        while coming and coming[0][0] == now:
            queue.append(coming.pop(0)[1])
        for run in sorted(queue, key=lambda run: -run.priority):
            if all(sum(name in other.needs for _, other in active) < slots for name, slots in run.needs.items()):
                queue.remove(run)
                active.append((now + seconds[run.job], run))
        if not queue:
            emptied.add(now // cycle)
    return emptied >= set(range(1, cycles - 1))


def compare_with_arithmetic(seed):
    """Odd seeds exceed a capacity by a fifth. Even ones have as much work as still lets the queue empty."""
    random = Random(seed)
    given, cycle, arrivals = generate(random)
    weights = {job: random.uniform(0.1, 1) for job in given["Configurations"]}
    scale = (1.21 if seed % 2 else 0.999) / highest_load(arrivals, weights, cycle)
    seconds = {job: int(weight * scale) + seed % 2 for job, weight in weights.items()}
    while not seed % 2 and not empties_in_each_cycle(arrivals, seconds, cycle):
        seconds = {job: each * 19 // 20 for job, each in seconds.items()}
    takes = " ".join(f"--takes {job}={each}s" for job, each in seconds.items())
    period = f"--from {START + 1000 * random.randrange(cycle)} --for {int(random.choice([4, 4, 4.5, 5.3]) * cycle)}s"
    kinds = {each["Kind"] for each in report(given, f"{takes} {period}")["Findings"]}
    assert kinds == ({"GrowingQueue"} if highest_load(arrivals, seconds, cycle) >= 1.2 else set()), (
        given,
        takes,
        period,
    )


@pytest.mark.parametrize("seed", seeds(24, fast=2))
def test_verdict_agrees_with_arithmetic(seed):
    compare_with_arithmetic(seed)


@pytest.mark.slow
@pytest.mark.release_check
@pytest.mark.parametrize("seed", range(24, 400))
def test_verdict_agrees_with_arithmetic_for_more_seeds(seed):
    compare_with_arithmetic(seed)
