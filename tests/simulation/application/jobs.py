"""The application's jobs: their configuration, and simulated objects that write the ledger."""

from __future__ import annotations

import json
from random import Random

import trio
from msgspec.structs import replace

from slimjobs.core import ports
from tests.simulation.application.records import FINAL_EXIT_CODE, TRIES, Attempt
from tests.simulation.programs.server import Objects

SLOTS = {"convert": 10, "index": 2, "page": 4}
"""`convert` has free slots, so that a wrong retry starts at once. `index` has a queue, so that runs are replaced."""

STEP_SECONDS = 0.1


def configuration(version: int) -> bytes:
    """`index` replaces the queued run of a customer, and `book` is a group. Runs expire a second after their end."""
    parameters = {"UPLOAD": {"Shown": True}}
    notified = {"Notify": [{"Webhook": "application", "On": ["Succeeded", "Failed", "Cancelled"]}]}
    common = {
        "Command": ["run", str(version)],
        "Parameters": parameters,
        "Requeue": {"Times": TRIES - 1, "DelaySeconds": 1, "ExceptExitCodes": [FINAL_EXIT_CODE]},
        "KeepResult": True,
        "TtlSecondsAfterFinished": 1,
    }
    own = {
        "convert": notified,
        "index": {**notified, "ReplaceQueued": True, "AllowedOverrides": ["Parameters", "ConcurrencyKey"]},
        "page": {"Parameters": {**parameters, "PAGE": {}}},
    }
    jobs = {name: {**common, "NumberParallelJob": slots, **own[name]} for name, slots in SLOTS.items()}
    jobs["book"] = {"GroupOf": ["page"], "Parameters": parameters, "NumberParallelJob": 3, **notified}
    return json.dumps({"Webhooks": {"application": {"Url": "http://127.0.0.1/done"}}, "Configurations": jobs}).encode()


class LedgerObjects(Objects):
    """Objects whose attempts fail often. A deleted one goes on for a while, as during a grace period."""

    def __init__(self, ledger: list[Attempt], random: Random) -> None:
        super().__init__(dict(SLOTS))
        self._ledger, self._random = ledger, random
        self._exit_codes = [0] * random.choice([2, 5]) + [1] * 5 + [FINAL_EXIT_CODE]
        self._inputs: dict[str, tuple[str, str, float]] = {}
        self._running: dict[str, Attempt] = {}

    def _create(self, requested: ports.Job) -> ports.Outcome:
        variables = {each.name: each.value for each in requested.definition.environments}
        self._inputs.setdefault(requested.name, (variables["UPLOAD"], variables.get("PAGE", ""), trio.current_time()))
        return super()._create(requested)

    async def move_forever(self) -> None:
        while True:
            await trio.sleep(STEP_SECONDS)
            for name in self.moving():
                job = self.objects[name]
                mean_seconds = 0.2 if name not in self._running else 3 if job.ending else 0.8
                if self._random.random() < STEP_SECONDS / mean_seconds:
                    self._advance(job)

    def _advance(self, job: ports.ObservedJob) -> None:
        if (attempt := self._running.pop(job.name, None)) is not None:
            attempt.ended_at = trio.current_time()
            if not job.ending:
                self._exit(job, attempt)
                return
        elif job.phase is ports.Phase.PENDING and not job.ending:
            attempt = Attempt(job.name.rpartition("-")[2], *self._inputs[job.name], trio.current_time())
            self._running[job.name] = attempt
            self._ledger.append(attempt)
        self.move(job.name)

    def _exit(self, job: ports.ObservedJob, attempt: Attempt) -> None:
        """End an attempt. Its result is the id of its run."""
        attempt.exit_code = code = self._random.choice(self._exit_codes)
        phase, reason = (ports.Phase.FAILED, "BackoffLimitExceeded") if code else (ports.Phase.SUCCEEDED, "")
        attempts, result = (ports.ObservedAttempt(1, 1, 2, code),), ports.ObservedResult(attempt.run.encode())
        self._change(replace(job, phase=phase, reason=reason, attempts=attempts, result=result))
