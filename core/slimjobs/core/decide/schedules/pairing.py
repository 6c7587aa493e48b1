"""Finds the edits among the declared schedules of one job.

A schedule's id is derived from its plan, so an edit looks like one removal and one addition.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Mapping

from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.cron.passed_over import period_days
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.projections.schedules.inputs import encoded_input


def pair_schedules[Old, New](
    removed: Mapping[Old, Plan], added: Mapping[New, Plan], catches_up: Callable[[Plan], bool]
) -> dict[New, Old]:
    """Map each added schedule that is an edit of a removed one to that removed schedule.

    Schedules are matched by the same times and input, then by the same input, then by the same times. If one removed
    and one added schedule remain, they are paired too. Schedules with the same times are paired even if there are
    several, so that the run which is due next is not lost. Times that differ only in their bounds come next
    after equal ones, and then those that differ in their zone. At last, equally many schedules with the same input
    are paired in the order of their times.

    A new schedule that `catches_up` must share its expression or its input with the old one. Otherwise it may be
    another customer's, and must take over neither the missing times nor the days that are done.
    """
    pairs: dict[New, Old] = {}
    old, new = dict(removed), dict(added)
    likenesses: tuple[tuple[Callable[[Plan], Hashable], bool], ...] = (
        (lambda plan: (plan.timing, encoded_input(plan.overrides)), False),
        (lambda plan: (plan.recurrence, encoded_input(plan.overrides)), False),
        (lambda plan: (plan.expression, encoded_input(plan.overrides)), False),
        (_input, True),
        (lambda plan: plan.timing, False),
        (lambda plan: plan.recurrence, False),
        (lambda plan: plan.expression, False),
    )
    for key, must_be_unique in likenesses:
        candidates = _grouped(old, key)
        for value, successors in _grouped(new, key).items() if old else ():
            if not must_be_unique or len(successors) == len(candidates[value]) == 1:
                for successor, predecessor in zip(successors, candidates[value], strict=False):
                    pairs[successor] = predecessor
                    del old[predecessor], new[successor]
    if len(old) == len(new) == 1 and not any(map(catches_up, new.values())):
        return pairs | dict(zip(new, old, strict=True))
    candidates = _grouped(old, _input)
    for value, successors in _grouped(new, _input).items() if old else ():
        if len(successors) == len(candidates[value]):
            successors.sort(key=lambda each: _time_of_day(new[each]))
            predecessors = sorted(candidates[value], key=lambda each: _time_of_day(old[each]))
            pairs.update(zip(successors, predecessors, strict=True))
    return pairs


def _input(plan: Plan) -> bytes:
    return encoded_input(plan.overrides)


def _time_of_day(plan: Plan) -> tuple[object, ...]:
    """Sorts daily plans by their first time. Weekly and monthly ones follow, by their day."""
    expression = parse_cron(plan.expression)
    fields = expression.days, expression.weekdays, expression.hours, expression.minutes
    return period_days(expression) or 0, *(each.values for each in fields)


def _grouped[Id](plans: Mapping[Id, Plan], key: Callable[[Plan], Hashable]) -> dict[Hashable, list[Id]]:
    groups: dict[Hashable, list[Id]] = defaultdict(list)
    for each, plan in plans.items():
        groups[key(plan)].append(each)
    return groups
