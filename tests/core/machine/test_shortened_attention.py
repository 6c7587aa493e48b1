"""The list of what needs attention with a limit for each kind."""

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.attention.shortening import shortened


def entry(kind, job, severity=AttentionSeverity.FAULT, **fields):
    return AttentionEntry(kind, severity, "text", "remedy", job, **fields)


def test_short_list_is_unchanged():
    entries = [entry(AttentionKind.WORK_LATE, "", similar_count=5), entry(AttentionKind.WORK_LATE, "a")]
    assert shortened(entries, 1) == entries


def test_many_failures_are_counted_and_hide_no_other_kind():
    failures = [entry(AttentionKind.RUN_FAILED, job) for job in "abcde"]
    others = [entry(AttentionKind.QUEUE_PAUSED, "z"), entry(AttentionKind.RUN_WARNED, "a", AttentionSeverity.NOTICE)]
    count, *listed = shortened(failures + others, 2)
    assert listed == failures[:2] + others
    assert count.kind == AttentionKind.RUN_FAILED
    assert count.job == ""
    assert count.similar_count == 3


def test_job_with_many_schedules_hides_no_other_and_the_counts_add_up():
    skipped = [entry(AttentionKind.SCHEDULE_SKIPPED, job) for job in "aaaab"]
    count, *listed = shortened([entry(AttentionKind.SCHEDULE_SKIPPED, "", similar_count=900), *skipped], 2)
    assert [each.job for each in listed] == ["a", "b"]
    assert count.similar_count == 903


def test_problems_are_all_kept():
    problems = [entry(AttentionKind.PROBLEM, "", similar_count=count) for count in (0, 0, 0, 7, 7)]
    assert shortened(problems, 1) == problems
