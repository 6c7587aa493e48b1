"""Limits and lifetimes of idempotency keys."""

import msgspec
import pytest

from slimjobs.core.decide.commands import IdempotencyKey
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import TooManyKeys
from slimjobs.core.machine.problems.idempotency_keys import key_problems
from slimjobs.core.machine.stepping import at_once
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import KeyUsed
from slimjobs.projections.metrics.gauges import gauges_of
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.decide.support.log_builder import FIB, LogBuilder

HOUR = 3_600_000


def log_with(**limits):
    log = LogBuilder(Limits(**limits))
    log.configure({"fib": FIB, "other": FIB})
    log.append((LevelRaised(EVENT_LEVEL),))
    return log


def use(log, number, job="fib", internal=True, generated=False):
    """Trigger with this key. Returns "new", "replayed" or the refusal."""
    decided = log.trigger(job, key=IdempotencyKey(number.to_bytes(16), bytes(16), generated), internal=internal)
    if not isinstance(decided, Decision):
        return decided
    return "replayed" if decided.result.replayed else "new"


def fill(log, count, *owner):
    log.append(tuple(KeyUsed(b"x" + number.to_bytes(15), bytes(16), bytes(10), *owner) for number in range(count)))


def change(log, **limits):
    log.limits = msgspec.structs.replace(log.limits, **limits)


def test_retry_after_is_when_a_key_fits_again():
    log = log_with(idempotency_keys=3)
    for number, job in enumerate(("fib", "other", "fib")):
        use(log, number, job)
        log.now += HOUR
    assert use(log, 9).retry_after_seconds == 21 * 3600
    change(log, idempotency_keys=2)
    log.now += 500
    assert use(log, 9).retry_after_seconds == 22 * 3600, "two keys must expire, and seconds are rounded up"
    log.now += 22 * HOUR - 501
    assert use(log, 9).retry_after_seconds == 1
    log.now += 1
    assert use(log, 9) == "new"


def test_retry_after_covers_both_limits():
    log = log_with(idempotency_keys=3, idempotency_keys_per_job=2)
    for number, job in enumerate(("other", "fib", "fib")):
        use(log, number, job)
        log.now += HOUR
    assert use(log, 9, "other") == TooManyKeys(3, 21 * 3600)
    assert use(log, 9, "fib") == TooManyKeys(2, 22 * 3600, "fib")


def test_limit_of_zero_refuses_every_key():
    assert use(log_with(idempotency_keys=0), 1) == TooManyKeys(0, 24 * 3600)


@pytest.mark.slow
def test_busy_job_leaves_keys_for_others():
    log = log_with()
    fill(log, log.limits.idempotency_keys_per_job, "fib")
    assert 10_000 <= len(log.state.keys) < log.limits.idempotency_keys
    refused = use(log, 1)
    assert "'fib'" in refused.detail
    assert "SlimFaas__MaxIdempotencyKeysPerJob" in refused.detail
    assert use(log, 1, "other") == "new"


def test_undefined_names_share_the_keys_of_default():
    log = log_with(idempotency_keys_per_job=2)
    assert [use(log, 1, "one"), use(log, 2, "two")] == ["new", "new"]
    assert use(log, 3, "three").definition == "default"


def test_external_callers_leave_a_tenth_of_a_jobs_keys():
    log = log_with(idempotency_keys_per_job=10)
    assert [use(log, number, internal=False) for number in range(12)].count("new") == 9
    assert use(log, 20) == "new"


def test_lifetime_setting_applies():
    log = log_with(key_lifetime_ms=HOUR)
    use(log, 1)
    log.now += HOUR - 1
    assert use(log, 1) == "replayed"
    log.now += 1
    assert use(log, 1) == "new"


@pytest.mark.parametrize("from_snapshot", [False, True])
def test_lowered_lifetime_shortens_no_key_in_use(from_snapshot):
    log = log_with(key_lifetime_ms=48 * HOUR)
    log.append((KeyUsed((1).to_bytes(16), bytes(16), bytes(10)),))  # as event level 1 has stored it
    use(log, 2)
    change(log, key_lifetime_ms=HOUR)
    use(log, 3)
    if from_snapshot:
        log.state = restore(snapshot_frames(log.state))
    for hours, kept in ((1, (1, 2)), (23, (2,)), (24, ())):
        log.now += hours * HOUR
        log.trigger("fib")
        assert len(log.state.keys) == len(kept)
        assert all(use(log, number) == "replayed" for number in kept)


def test_generated_key_expires_early():
    log, key = log_with(), IdempotencyKey(b"s" * 16, bytes(16), is_short_lived=True)
    log.trigger("fib", key=key)
    log.now += 600_000 - 1
    assert log.trigger("fib", key=key).result.replayed
    log.now += 1
    assert not log.trigger("fib", key=key).result.replayed


both_limits = pytest.mark.parametrize("limit", ["idempotency_keys", "idempotency_keys_per_job"])


def accepted(log, numbers, **options):
    return [use(log, number, **options) for number in numbers].count("new")


@both_limits
@pytest.mark.parametrize("lifetime_ms", [60_000, 600_000, 24 * HOUR], ids=["shorter", "equal", "longer"])
@pytest.mark.parametrize("from_snapshot", [False, True])
def test_generated_keys_take_no_room_from_other_keys(limit, lifetime_ms, from_snapshot):
    log = log_with(key_lifetime_ms=lifetime_ms, **{limit: 6})
    assert accepted(log, range(100, 120), generated=True) == 3
    if from_snapshot:
        log.state = restore(snapshot_frames(log.state))
    assert accepted(log, range(20)) == 6
    assert [use(log, number, generated=True) for number in range(100, 103)] == ["replayed"] * 3


@both_limits
@pytest.mark.parametrize(("size", "own", "generated"), [(0, 0, 0), (1, 0, 1), (6, 2, 3), (6, 4, 2), (6, 6, 0)])
def test_generated_keys_get_half_of_a_limit_if_that_is_free(limit, size, own, generated):
    log = log_with(**{limit: size})
    assert accepted(log, range(own)) == own
    assert accepted(log, range(100, 120), generated=True) == generated


@both_limits
def test_both_kinds_of_keys_have_a_reserve_for_internal_callers(limit):
    log = log_with(**{limit: 20})
    assert accepted(log, range(100, 130), generated=True, internal=False) == 9
    assert accepted(log, range(200, 230), generated=True) == 1
    assert accepted(log, range(30), internal=False) == 18
    assert accepted(log, range(30, 60)) == 2


def test_retry_after_depends_on_the_keys_that_count():
    log = log_with(idempotency_keys=2)
    use(log, 100, generated=True)
    assert use(log, 101, generated=True).retry_after_seconds == 600
    assert accepted(log, range(2)) == 2
    assert use(log, 9).retry_after_seconds == 24 * 3600
    assert use(log, 101, generated=True).retry_after_seconds == 24 * 3600


@both_limits
def test_generated_keys_raise_no_warning(limit):
    log = log_with(**{limit: 5})
    assert accepted(log, range(100, 103), generated=True) == 3
    assert accepted(log, range(3)) == 3
    assert list(key_problems(log.state, log.limits, log.now)) == []
    gauges = at_once(gauges_of(log.state, viewer=ADMINISTRATOR, problems=0))
    assert gauges.idempotency_keys == 3
    assert gauges.most_keys == 3
    use(log, 3)
    assert len(list(key_problems(log.state, log.limits, log.now))) == 1
