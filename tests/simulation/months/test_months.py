"""Over simulated months, missing and stopped work is a fault in time, healthy work never is, and repairs do the work.

`run` describes the method, and what is required of the messages of a webhook with `Faults`.
"""

from collections import Counter
from functools import cache
from itertools import product

import pytest

from tests.simulation.fault_receiver import described
from tests.simulation.months.facts import MINUTE, Job
from tests.simulation.months.run import inspected, inspected_flaky_job, share
from tests.simulation.months.stories import HEALTHY, MISHAPS, job_name, start_of, stories_of
from tests.simulation.months.urgency import CASES, played
from tests.simulation.months.verdicts import Fault
from tests.simulation.months.world import World

SEEDS = range(2)
FURTHER_SEEDS = range(2, 30)
ONE_OF_TEN = [0, *(pytest.param(n, marks=pytest.mark.release_check) for n in range(1, 10))]
WITH_MESSAGES = {"long_runs", "workers", "dismissed_notices", "long_planned_pause", "paused_and_edited"}

inspected_once = cache(inspected)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*SEEDS, *(pytest.param(n, marks=pytest.mark.release_check) for n in FURTHER_SEEDS)])
def test_faults_and_remedies_agree_with_the_judge(seed):
    violations = list(inspected_once(seed).violations.values())
    assert len(violations) == 0, "\n".join([f"python -m tests.simulation.months.run --first {seed}", *violations])


@pytest.mark.slow
def test_seeds_have_every_mishap_and_kind_of_item():
    inspectors = [inspected_once(seed) for seed in SEEDS]
    verdicts = sum((each.verdicts for each in inspectors), Counter())
    assert [each.__name__ for each in MISHAPS if not verdicts[job_name(each), Fault.REQUIRED]] == []
    assert [each.__name__ for each in (*HEALTHY, *MISHAPS) if not verdicts[job_name(each), Fault.FORBIDDEN]] == []
    counts = sum((each.counts for each in inspectors), Counter())
    causes = ("Failed", "Skipped")
    expected = ["Missing", "UnderWay", "Paused", *causes, *product(["repaired"], causes)]
    assert [each for each in expected if not counts[each]] == []
    assert max(share(each, Fault.ALLOWED) for each in inspectors) < 0.1, "the grey zone is too wide"


@pytest.mark.slow
def test_seeds_have_every_kind_of_message():
    inspectors = [inspected_once(seed) for seed in SEEDS]
    counts = sum((each.recipient.counts for each in inspectors), Counter())
    kinds = ("RunFailed", "ScheduleSkipped", "JobOverdue", "WorkLate")
    expected = [
        *product(("Began", "Ongoing", "Resolved"), kinds),
        *product(["Closed"], ("RunFailed", "WorkLate")),
        ("Notices", "SchedulePaused"),
        *product(["named"], ("pause", "planned pause", "hang", "first hang", "blocked", "undone", "missing")),
        *("caught up", "first failures", "counted failures", "doubled", "after a quiet day"),
    ]
    assert [each for each in expected if not counts[each]] == []
    assert counts["Began", "QueuePaused"] + counts["Began", "PoolPaused"] == len(SEEDS)
    required = sum(
        count for each in inspectors for (_, fault), count in each.verdicts.items() if fault is Fault.REQUIRED
    )
    assert counts["compared", Fault.REQUIRED] > required / 2, "the lists' bound hides too much"


@pytest.mark.slow
@pytest.mark.parametrize("seed", ONE_OF_TEN)
def test_flaky_job_causes_at_most_four_messages_a_day(seed):
    inspector = inspected_flaky_job(seed)
    assert list(inspector.violations.values()) == []
    assert inspector.recipient.counts["counted failures"] > 10


@pytest.mark.slow
@pytest.mark.parametrize("seed", ONE_OF_TEN[:3])
@pytest.mark.parametrize("case", CASES)
def test_growing_failures_are_sent_soon_and_steady_ones_rarely(case, seed):
    messages, violations = played(case, seed)
    assert violations == [], "\n".join(map(described, messages))


@pytest.mark.slow
@pytest.mark.parametrize("seed", ONE_OF_TEN)
def test_healthy_months_send_nothing(seed):
    """A long pause is a fault, and so is the failure of a stranger's run. The last lines show that it can send."""
    names = {each.__name__ for each in HEALTHY} - {"paused_queue", "strangers_schedule"} - WITH_MESSAGES
    if seed == 0:  # it alone would triple the time in CI
        names.remove("steady")
    world = World(seed, start_of(seed))
    with world.simulation:
        world.play(stories_of(seed, world, None, names))
        assert world.simulation.notifications == []
        world.add(job := Job("broken", {"Command": ["work"], "BackoffLimit": 0, "AllowedOverrides": ["Args"]}))
        world.behave(job, 1, 1)
        world.trigger(job)
        world.advance(MINUTE)
        [message] = world.simulation.notifications
        assert [each["Job"] for each in message.body["data"]["Began"]] == ["broken"]
