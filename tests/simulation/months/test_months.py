"""Over simulated months, stopped work is a fault in time, healthy work never is, and the remedies do the work."""

from collections import Counter
from functools import cache

import pytest

from tests.simulation.months.judge import Fault
from tests.simulation.months.run import inspected, share
from tests.simulation.months.stories import HEALTHY, MISHAPS, job_name

SEEDS = range(2)
FURTHER_SEEDS = range(2, 30)

inspected_once = cache(inspected)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [*SEEDS, *(pytest.param(n, marks=pytest.mark.release_check) for n in FURTHER_SEEDS)])
def test_faults_and_remedies_agree_with_the_judge(seed):
    violations = list(inspected_once(seed).violations.values())
    assert len(violations) == 0, "\n".join([f"python -m tests.simulation.months.run --first {seed}", *violations])


@pytest.mark.slow
def test_seeds_have_every_mishap_and_remedy():
    inspectors = [inspected_once(seed) for seed in SEEDS]
    verdicts = sum((each.verdicts for each in inspectors), Counter())
    assert [each.__name__ for each in MISHAPS if not verdicts[job_name(each), Fault.REQUIRED]] == []
    assert [each.__name__ for each in (*HEALTHY, *MISHAPS) if not verdicts[job_name(each), Fault.FORBIDDEN]] == []
    assert {remedy for each in inspectors for remedy in each.remedies} >= {
        ("RunFailed", "show"),
        ("ScheduleSkipped", "schedule run --for"),
        ("WorkLate", "cancel"),
        ("WorkLate", "retry"),
        ("WorkLate", "schedule run --for"),
    }
    assert any(kind == "JobOverdue" for each in inspectors for kind, _ in each.remedies)
    assert max(share(each, Fault.ALLOWED) for each in inspectors) < 0.1, "the grey zone is too wide"
