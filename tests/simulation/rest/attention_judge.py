"""Judges `GET /attention` and `GET /missing` from the configuration, the callers' requests and the runs."""

from datetime import timedelta

PERIOD_MINUTES = 10
SCHEDULE = {"Schedule": f"*/{PERIOD_MINUTES} * * * *", "StartingDeadlineSeconds": 60}


class AttentionJudge:
    """The job `dump` has `SCHEDULE`, and always a free slot. Every run of the judged jobs has one attempt."""

    def __init__(self, simulation):
        self._simulation = simulation
        self._start = simulation.now

    def faults(self):
        return [each for each in self._simulation.client.attention() if each.is_fault]

    def check(self, jobs, judge):
        faults = self.faults()
        assert not [each for each in faults if each.subject in judge.withdrawn], "a stopped try has left a fault"
        named = {each.job for each in faults}
        stopped = judge.barred()
        failed = {run.id for run in judge.runs.values() if _has_failed_for_good(run) and run.id not in stopped}
        self._check_list(judge, failed)
        latest = {each.job: each for each in judge.attempts if each.run_id not in judge.withdrawn}
        for attempt in (latest[job] for job in jobs if job in latest):
            run = judge.runs[attempt.run_id]
            is_last = run is [each for each in judge.runs.values() if each.job == run.job][-1]
            if run.id in failed and is_last and not run.group:
                assert run.job in named, f"nothing says that the latest work has failed: {attempt}"
        now = self._simulation.now
        due = now.replace(second=0, microsecond=0) - timedelta(minutes=now.minute % PERIOD_MINUTES)
        if due > self._start and not ("dump" in latest and latest["dump"].started_at >= due):
            assert "dump" in named, f"nothing says that the work of {due} was not done"

    def _check_list(self, judge, failed):
        """A group stands for its items."""
        client = self._simulation.client
        listed = {item.run_id: item for job in ("work", "batch") for item in client.missing(job=job)}
        for runs in judge.pieces():
            last, items = runs[-1], [listed[run.id] for run in runs if run.id in listed]
            assert len(items) <= 1, f"the same work is listed twice: {items}"
            for item in items:
                assert not judge.runs[item.run_id].group, f"an item of a group is listed: {item}"
                assert not any(run.succeeded for run in runs), f"done work is listed: {item}"
                assert (item.state == "UnderWay") == (not last.has_ended), f"{item}, but its last run is {last}"
            owner = last.group or last.id
            if last.id in failed and owner in failed:
                assert owner in listed, f"failed work is not listed: {last}"


def _has_failed_for_good(run):
    return run.status == "Failed" and run.reason != "Cancelled" and not (run.requeued_as or run.replaced_by)
