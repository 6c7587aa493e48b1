"""Limits and lifetimes of idempotency keys, at both event levels."""

import msgspec
import pytest

from slimjobs.core.decide.commands import IdempotencyKey
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import TooManyKeys
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.runs import KeyUsed
from slimjobs.projections.snapshot import restore, snapshot_frames
from tests.core.decide.support.log_builder import FIB, LogBuilder

HOUR = 3_600_000


def log_at(level, **limits):
    log = LogBuilder(Limits(**limits))
    log.configure({"fib": FIB, "other": FIB})
    if level > 1:
        log.append((LevelRaised(level),))
    return log


def use(log, number, job="fib", internal=True):
    """Trigger with this key. Returns "new", "replayed" or the refusal."""
    decided = log.trigger(job, key=IdempotencyKey(number.to_bytes(16), bytes(16)), internal=internal)
    if not isinstance(decided, Decision):
        return decided
    return "replayed" if decided.result.replayed else "new"


def fill(log, count, *owner):
    log.append(tuple(KeyUsed(b"x" + number.to_bytes(15), bytes(16), bytes(10), *owner) for number in range(count)))


def change(log, **limits):
    log.limits = msgspec.structs.replace(log.limits, **limits)


def test_default_limit_is_10000_at_level_1():
    log = log_at(1)
    fill(log, 10_000)
    refused = use(log, 1)
    assert refused == TooManyKeys(10_000, 24 * 3600)
    log.append((LevelRaised(2),))
    assert use(log, 1) == "new"


@pytest.mark.parametrize("level", [1, 2])
def test_retry_after_is_when_a_key_fits_again(level):
    log = log_at(level, idempotency_keys=3)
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
    log = log_at(2, idempotency_keys=3, idempotency_keys_per_job=2)
    for number, job in enumerate(("other", "fib", "fib")):
        use(log, number, job)
        log.now += HOUR
    assert use(log, 9, "other") == TooManyKeys(3, 21 * 3600)
    assert use(log, 9, "fib") == TooManyKeys(2, 22 * 3600, "fib")


def test_limit_of_zero_refuses_every_key():
    assert use(log_at(2, idempotency_keys=0), 1) == TooManyKeys(0, 24 * 3600)


@pytest.mark.slow
def test_busy_job_leaves_keys_for_others():
    log = log_at(2)
    fill(log, log.limits.idempotency_keys_per_job, "fib")
    assert 10_000 <= len(log.state.keys) < log.limits.idempotency_keys
    refused = use(log, 1)
    assert "'fib'" in refused.detail
    assert "SlimFaas__MaxIdempotencyKeysPerJob" in refused.detail
    assert use(log, 1, "other") == "new"


def test_undefined_names_share_the_keys_of_default():
    log = log_at(2, idempotency_keys_per_job=2)
    assert [use(log, 1, "one"), use(log, 2, "two")] == ["new", "new"]
    assert use(log, 3, "three").definition == "default"


def test_external_callers_leave_a_tenth_of_a_jobs_keys():
    log = log_at(2, idempotency_keys_per_job=10)
    assert [use(log, number, internal=False) for number in range(12)].count("new") == 9
    assert use(log, 20) == "new"


@pytest.mark.parametrize(("level", "hours"), [(1, 24), (2, 1)])
def test_lifetime_setting_applies_from_level_2(level, hours):
    log = log_at(level, key_lifetime_ms=HOUR)
    use(log, 1)
    log.now += hours * HOUR - 1
    assert use(log, 1) == "replayed"
    log.now += 1
    assert use(log, 1) == "new"


@pytest.mark.parametrize("from_snapshot", [False, True])
def test_lowered_lifetime_shortens_no_key_in_use(from_snapshot):
    log = log_at(1, key_lifetime_ms=48 * HOUR)
    use(log, 1)
    log.append((LevelRaised(2),))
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


@pytest.mark.parametrize(("level", "lifetime"), [(1, 24 * HOUR), (2, 600_000)])
def test_short_lived_key_expires_early_at_level_2(level, lifetime):
    log, key = log_at(level), IdempotencyKey(b"s" * 16, bytes(16), is_short_lived=True)
    log.trigger("fib", key=key)
    log.now += lifetime - 1
    assert log.trigger("fib", key=key).result.replayed
    log.now += 1
    assert not log.trigger("fib", key=key).result.replayed
