"""Judges `GET /attention` from the configuration, the callers' requests and the executed attempts."""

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

    def check(self, jobs, attempts, stopped, withdrawn):
        """`stopped`: the ids of the runs that were cancelled, deleted or replaced. For `withdrawn`, see `Judge`."""
        faults = self.faults()
        assert not [each for each in faults if each.subject in withdrawn], "a stopped try has left a fault"
        named = {each.job for each in faults}
        latest = {each.job: each for each in attempts if each.run_id not in withdrawn}
        for attempt in (latest[job] for job in jobs if job in latest):
            if attempt.finished_at and attempt.exit_code != 0 and attempt.run_id not in stopped:
                assert attempt.job in named, f"nothing says that the latest work has failed: {attempt}"
        now = self._simulation.now
        due = now.replace(second=0, microsecond=0) - timedelta(minutes=now.minute % PERIOD_MINUTES)
        if due > self._start and not ("dump" in latest and latest["dump"].started_at >= due):
            assert "dump" in named, f"nothing says that the work of {due} was not done"
