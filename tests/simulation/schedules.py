"""Schedules in the simulation: what the configuration declares, what callers do to them, and how they end.

Those with an alias belong to `customers`, and are left alone here.
"""

from __future__ import annotations

from random import Random
from typing import Final

from slimjobs.core.decide.commands import AddSchedule, Command, PauseSchedule, RemoveSchedule, RunSchedule
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, Plan, ScheduleId
from slimjobs.projections.state import State

EXPRESSIONS: Final = ("* * * * *", "*/2 * * * *", "*/5 * * * *", "0 * * * *")
CALENDAR_DAYS: Final = ("2#2", "TUEL")
"""A simulation begins on a second Tuesday, two weeks before the last."""

DEADLINES: Final = (0, 5, 30, 200)
MAX_SCHEDULES: Final = 6


def draw_plan(random: Random) -> Plan:
    """A random schedule, usually due every few minutes."""
    overrides = random.choice([Overrides(), Overrides(args=("42",))])
    policy, deadline = random.choice(list(ConcurrencyPolicy)), random.choice(DEADLINES)
    expression = random.choice(EXPRESSIONS)
    if deadline == DEADLINES[-1] and overrides.args:
        day = CALENDAR_DAYS[policy is ConcurrencyPolicy.REPLACE]
        return Plan(expression.removesuffix("*") + day, "UTC", overrides, policy, deadline, day)
    return Plan(expression, "UTC", overrides, policy, deadline)


def draw_declared(random: Random, jobs: list[str]) -> dict[str, tuple[Plan, ...]]:
    """Random schedules for some of the jobs, as a configuration declares them. Sometimes one is there twice."""
    declared: dict[str, tuple[Plan, ...]] = {}
    for job in jobs:
        plans = [draw_plan(random) for _ in range(random.choice([0, 1, 1, 2]))]
        if plans and random.random() < 0.2:
            plans.append(plans[0])
        if plans:
            declared[job] = tuple(plans)
    return declared


def draw_command(random: Random, state: State, jobs: list[str], run: RunId) -> Command:
    """A random command that adds, pauses, resumes, runs or removes a schedule. `run` is the id for a run of it."""
    schedules = [each for each in state.schedules.by_id.values() if not each.alias]
    if not schedules or (len(schedules) < MAX_SCHEDULES and random.random() < 0.3):
        schedule = ScheduleId(random.getrandbits(80).to_bytes(10, "big"))
        paused = random.random() < 0.1
        return AddSchedule(schedule, random.choice(jobs), draw_plan(random), internal=True, paused=paused)
    chosen = random.choice(schedules)
    roll = random.random()
    if roll < 0.4:
        return PauseSchedule(chosen.job, chosen.schedule, paused=random.random() < 0.5, internal=True)
    if roll < 0.6:
        missed = (state.at // 60_000 - run[-1] % 5 + 1) * 60_000  # it may be in the future, have fired, or be none
        return RunSchedule(chosen.job, chosen.schedule, run, internal=True, instant=max(missed, 0))
    if roll < 0.7:
        return RunSchedule(chosen.job, chosen.schedule, run, internal=True)
    return RemoveSchedule(chosen.job, chosen.schedule, internal=True)


def removals(state: State) -> list[RemoveSchedule]:
    """The commands that remove every schedule that callers have made."""
    made = [each for each in state.schedules.by_id.values() if each.source is Source.API and not each.alias]
    return [RemoveSchedule(each.job, each.schedule, internal=True) for each in made]
