"""The objects as they are now, put together from two independent watches: of Jobs and of pods."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from slimjobs.core.orchestrators.kubernetes.status.object_cache import ObjectCache
from slimjobs.core.orchestrators.kubernetes.status.object_cache import Update as News
from slimjobs.core.orchestrators.kubernetes.status.summaries import JobSummary, PodSummary
from slimjobs.core.ports import Changed, ObservedAttempt, ObservedJob, Phase, Unobserved, Vanished
from tests.core.orchestrators.kubernetes.support.objects import (
    UID,
    condition,
    container,
    ended,
    event,
    job,
    ms,
    pod,
    running,
)

PENDING: Final = pod()
RUNS: Final = pod("Running", container(running(5)))
SUCCEEDED: Final = pod("Succeeded", container(ended(0, 5, 9)))
FAILED: Final = pod("Failed", container(ended(1, 5, 9)))
SECOND: Final = pod("Running", container(running(30)), uid="pod-2", created=29)
COMPLETE: Final = condition("Complete")
OUT: Final = condition("Failed", "BackoffLimitExceeded", "too often")
NOW: Final = ms(100)

FIRST_RUNS: Final = ObservedAttempt(1, ms(5))
FIRST_FAILED: Final = ObservedAttempt(1, ms(5), ms(9), 1, "Error")
FIRST_SUCCEEDED: Final = ObservedAttempt(1, ms(5), ms(9), 0, "Completed")
FIRST_CUT_SHORT: Final = ObservedAttempt(1, ms(5), NOW, None, "PodDeleted")

Report = tuple[Phase, bool, tuple[ObservedAttempt, ...]]


def cache_of(jobs: Sequence[JobSummary], pods: Sequence[PodSummary] = ()) -> ObjectCache:
    cache = ObjectCache()
    relist(cache, jobs, pods)
    return cache


def relist(cache: ObjectCache, jobs: Sequence[JobSummary], pods: Sequence[PodSummary] = ()) -> dict[str, Report]:
    """What the next list shows, by uid."""
    cache.replace_jobs(jobs)
    cache.replace_pods(pods, NOW)
    return {reported.uid: of(reported) for reported in cache.listed().jobs}


def of(reported: ObservedJob) -> Report:
    return reported.phase, reported.ending, reported.attempts


def changed(change: News) -> Report:
    assert isinstance(change, Changed), change
    return of(change.job)


def vanished(change: News) -> Report:
    assert isinstance(change, Vanished), change
    return of(change.job)


# Life -----------------------------------------------------------------------------------------------


def test_only_changes_are_reported() -> None:
    cache = cache_of([])
    assert changed(cache.put_job(job(suspend=True))) == (Phase.SUSPENDED, False, ())
    assert changed(cache.put_job(job())) == (Phase.PENDING, False, ())
    assert cache.put_job(job(active=1)) is None
    assert cache.put_pod(PENDING) is None
    assert changed(cache.put_pod(RUNS)) == (Phase.RUNNING, False, (FIRST_RUNS,))
    assert cache.put_job(job(active=1, ready=1)) is None
    assert changed(cache.put_pod(SUCCEEDED)) == (Phase.SUCCEEDED, False, (FIRST_SUCCEEDED,))
    assert cache.put_job(job(condition("SuccessCriteriaMet"), succeeded=1)) is None
    assert cache.put_job(job(COMPLETE, succeeded=1)) is None
    assert changed(cache.put_job(job(COMPLETE, succeeded=1, ending=True)))[:2] == (Phase.SUCCEEDED, True)
    assert cache.remove_pod(SUCCEEDED, NOW) is None
    assert vanished(cache.remove_job(job(COMPLETE, ending=True))) == (Phase.SUCCEEDED, True, (FIRST_SUCCEEDED,))
    assert cache.listed().jobs == ()


def test_attempts_continue_until_the_job_fails() -> None:
    cache = cache_of([job(active=1, retries=1)], [RUNS])
    assert changed(cache.put_pod(FAILED)) == (Phase.PENDING, False, (FIRST_FAILED,))
    assert changed(cache.put_pod(SECOND)) == (Phase.RUNNING, False, (FIRST_FAILED, ObservedAttempt(2, ms(30))))
    second_failed = pod("Failed", container(ended(1, 30, 40)), uid="pod-2", created=29)
    both = (FIRST_FAILED, ObservedAttempt(2, ms(30), ms(40), 1, "Error"))
    assert changed(cache.put_pod(second_failed)) == (Phase.PENDING, False, both)
    assert cache.put_job(job(condition("FailureTarget"), failed=2)) is None
    assert changed(cache.put_job(job(OUT, failed=2))) == (Phase.FAILED, False, both)


def test_blocked_reason_lasts_until_the_pod_changes() -> None:
    cache = cache_of([job(active=1)], [PENDING])
    mounts = 'secret "s" not found'
    failure = event("FailedMount", mounts)
    reported = cache.on_setup_event(failure, NOW, NOW)
    assert isinstance(reported, Changed)
    assert (reported.job.phase, reported.job.detail) == (Phase.PENDING, mounts)
    assert cache.on_setup_event(event("FailedMount", mounts, about="another"), NOW, NOW) is None
    assert cache.put_pod(PENDING) is None
    assert changed(cache.put_pod(RUNS))[0] is Phase.RUNNING
    assert cache.on_setup_event(failure, NOW, NOW) is None, "it has started"
    failed = cache.put_pod(FAILED)
    assert isinstance(failed, Changed)
    assert failed.job.reason == "BackOff"


# Two watches -----------------------------------------------------------------------------------------------


def test_early_pod_waits_for_its_job() -> None:
    cache = cache_of([])
    assert cache.put_pod(RUNS) is None
    assert changed(cache.put_job(job())) == (Phase.RUNNING, False, (FIRST_RUNS,))


def test_failed_job_with_running_pod_has_not_ended() -> None:
    cache = cache_of([job(active=1)], [RUNS])
    assert cache.put_job(job(OUT, failed=1)) is None
    assert changed(cache.put_pod(FAILED)) == (Phase.FAILED, False, (FIRST_FAILED,))
    assert relist(ObjectCache(), [job(OUT, failed=1)], [RUNS]) == {UID: (Phase.RUNNING, False, (FIRST_RUNS,))}


def test_final_phase_never_changes() -> None:
    cache = cache_of([job(active=1)], [RUNS])
    cache.put_job(job(OUT, failed=1))
    assert changed(cache.put_pod(SUCCEEDED))[0] is Phase.FAILED
    cache = cache_of([job(active=1)], [RUNS])
    cache.put_pod(SUCCEEDED)
    assert cache.put_job(job(OUT, failed=1)) is None


def test_job_vanishes_after_its_last_pod() -> None:
    cache = cache_of([job(active=1)], [RUNS])
    assert changed(cache.remove_job(job(active=1))) == (Phase.RUNNING, True, (FIRST_RUNS,))
    assert vanished(cache.put_pod(FAILED)) == (Phase.PENDING, True, (FIRST_FAILED,))
    assert cache.remove_pod(FAILED, NOW) is None


def test_job_deleted_before_its_pod_is_seen_relists() -> None:
    cache = cache_of([job(suspend=True)])
    cache.put_job(job(active=1))
    assert cache.remove_job(job(active=1)) == Unobserved("")
    assert relist(cache, [], [RUNS]) == {UID: (Phase.RUNNING, True, (FIRST_RUNS,))}
    assert vanished(cache.put_pod(FAILED)) == (Phase.PENDING, True, (FIRST_FAILED,))


def test_job_created_between_lists_does_not_vanish() -> None:
    cache = cache_of([], [RUNS])
    assert cache.put_pod(FAILED) == Unobserved("")
    assert relist(cache, [job(failed=1)], [FAILED]) == {UID: (Phase.PENDING, False, (FIRST_FAILED,))}
    cache = cache_of([], [RUNS])
    assert vanished(cache.put_pod(SUCCEEDED)) == (Phase.SUCCEEDED, True, (FIRST_SUCCEEDED,))


def test_removed_pod_stops_running() -> None:
    cache = cache_of([job(active=1)], [RUNS])
    assert changed(cache.remove_pod(RUNS, NOW)) == (Phase.PENDING, False, (FIRST_CUT_SHORT,))
    assert vanished(cache.remove_job(job(terminating=1))) == (Phase.PENDING, True, (FIRST_CUT_SHORT,))


def test_deleted_job_reports_its_last_state() -> None:
    cache = cache_of([job()])
    assert vanished(cache.remove_job(job(ending=True))) == (Phase.PENDING, True, ())
    cache = cache_of([job()])
    assert vanished(cache.remove_job(job(OUT, ending=True))) == (Phase.FAILED, True, ())


def test_create_failure_lasts_until_a_pod_exists() -> None:
    cache = cache_of([job()])
    refused, again = (cache.on_pod_rejected(UID, "exceeded quota", NOW, NOW) for _ in range(2))
    assert isinstance(refused, Changed)
    assert (refused.job.phase, refused.job.detail, again) == (Phase.PENDING, "exceeded quota", None)
    accepted = cache.put_pod(PENDING)
    assert isinstance(accepted, Changed)
    assert (accepted.job.phase, accepted.job.detail) == (Phase.PENDING, "")
    cache.put_pod(FAILED)
    assert cache.on_pod_rejected(UID, "exceeded quota", ms(0), ms(0)) is None, "that was before there was a pod"
    assert cache.on_pod_rejected("another", "exceeded quota", NOW, NOW) is None


def test_reused_name_is_another_object() -> None:
    cache = cache_of([job(active=1)], [RUNS])
    cache.remove_job(job(active=1))
    assert changed(cache.put_job(job(uid="another", suspend=True))) == (Phase.SUSPENDED, False, ())
    assert vanished(cache.remove_pod(RUNS, NOW))[0] is Phase.PENDING
    assert [reported.uid for reported in cache.listed().jobs] == ["another"]


def test_vanished_object_leaves_no_state() -> None:
    cache = cache_of([job()], [RUNS])
    cache.remove_job(job(active=1))
    cache.put_pod(FAILED)
    cache.put_pod(FAILED)
    cache.remove_pod(FAILED, NOW)
    assert (cache.live, cache.ended) == (0, 0)


def test_ended_object_keeps_only_its_last_report() -> None:
    cache = cache_of([job(COMPLETE, succeeded=1)], [SUCCEEDED])
    assert (cache.live, cache.ended) == (0, 1)


def test_ended_object_with_running_pod_remains() -> None:
    cache = cache_of([job(condition("Failed", "DeadlineExceeded"), terminating=1)], [RUNS])
    assert changed(cache.remove_job(job(condition("Failed", "DeadlineExceeded"))))[:2] == (Phase.RUNNING, True)
    assert vanished(cache.remove_pod(RUNS, NOW)) == (Phase.FAILED, True, (FIRST_CUT_SHORT,))


# Lists -----------------------------------------------------------------------------------------------


def test_lists_combine_in_either_order() -> None:
    expected = {UID: (Phase.RUNNING, False, (FIRST_RUNS,))}
    assert relist(ObjectCache(), [job(active=1)], [RUNS]) == expected
    cache = ObjectCache()
    cache.replace_pods([RUNS], NOW)
    cache.replace_jobs([job(active=1)])
    assert {reported.uid: of(reported) for reported in cache.listed().jobs} == expected


def test_list_includes_running_pods_of_deleted_job() -> None:
    cache = ObjectCache()
    assert relist(cache, [], [RUNS]) == {UID: (Phase.RUNNING, True, (FIRST_RUNS,))}
    assert cache.remove_pod(RUNS, NOW) == Unobserved(""), "its Job may have come after the list"
    assert relist(cache, []) == {}


def test_job_newer_than_its_list_is_corrected() -> None:
    cache = ObjectCache()
    relist(cache, [], [RUNS])
    assert changed(cache.put_job(job(active=1))) == (Phase.RUNNING, False, (FIRST_RUNS,))
    assert changed(cache.put_pod(FAILED)) == (Phase.PENDING, False, (FIRST_FAILED,))


def test_finished_pods_do_not_keep_a_deleted_job() -> None:
    cache = ObjectCache()
    assert relist(cache, [], [FAILED]) == {}
    assert (cache.live, cache.ended) == (0, 0)


def test_relist_keeps_numbers_and_drops_deleted() -> None:
    cache = cache_of([job(active=1, failed=1)], [FAILED, SECOND])
    second = (Phase.RUNNING, False, (FIRST_FAILED, ObservedAttempt(2, ms(30))))
    assert relist(cache, [job(active=1, failed=1)], [SECOND]) == {UID: second}
    assert relist(cache, []) == {}
    assert (cache.live, cache.ended) == (0, 0)


def test_pod_missing_from_relist_is_interrupted() -> None:
    cache = cache_of([job(active=1)], [RUNS])
    assert relist(cache, [job()]) == {UID: (Phase.PENDING, False, (FIRST_CUT_SHORT,))}


def test_job_deleted_in_a_gap_remains_while_pods_run() -> None:
    cache = cache_of([job(active=1)], [RUNS])
    assert relist(cache, [], [RUNS]) == {UID: (Phase.RUNNING, True, (FIRST_RUNS,))}


def test_final_phase_survives_a_relist() -> None:
    cache = cache_of([job(active=1)], [SUCCEEDED])
    again = pod("Succeeded", container(ended(0, 5, 9)), deleted=(9, 30))
    assert relist(cache, [job(ending=True)], [again]) == {UID: (Phase.SUCCEEDED, True, (FIRST_SUCCEEDED,))}


def test_unseen_pods_take_attempt_numbers() -> None:
    cache = ObjectCache()
    assert relist(cache, [job(active=1, failed=2)], [SECOND]) == {
        UID: (Phase.RUNNING, False, (ObservedAttempt(3, ms(30)),))
    }
    third = pod("Running", container(running(60)), uid="pod-3", created=59)
    cache.remove_pod(SECOND, NOW)
    assert changed(cache.put_pod(third))[2][-1] == ObservedAttempt(4, ms(60))


def test_list_skew_shifts_no_attempt_number() -> None:
    assert relist(ObjectCache(), [job(active=1)], [FAILED])[UID][2] == (FIRST_FAILED,)
    uncounted = {"failed": ["pod-1"]}
    assert relist(ObjectCache(), [job(uncountedTerminatedPods=uncounted)], [FAILED])[UID][2] == (FIRST_FAILED,)
    assert relist(ObjectCache(), [job(failed=1)], [RUNS])[UID][2] == (FIRST_RUNS,)
    cache = ObjectCache()
    assert relist(cache, [job(active=1)])[UID][2] == ()
    assert changed(cache.put_pod(RUNS))[2] == (FIRST_RUNS,)
