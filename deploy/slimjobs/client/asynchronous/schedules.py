"""The methods of `AsyncClient` for schedules.

Setting, editing, pausing, resuming and removing each ask for a state, so they are sent again after a lost response
without a key. Only `run_schedule` creates something with each request.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from datetime import datetime
from typing import Unpack

from .. import arguments, transport, values
from ..arguments import ParameterFilter
from ..errors import ClientError, NotFound
from ..results import Dismissal, RunRef
from ..schedule_arguments import (
    ScheduleChanges,
    ScheduleOptions,
    schedule_body,
    schedule_patch,
    schedule_path,
    schedules_path,
)
from ..schedule_results import JobSchedule
from ..values import Text
from .base import AsyncClientBase, conditional


class AsyncScheduleOperations(AsyncClientBase):
    """The methods for schedules. Each `alias` may also be the id of an existing schedule."""

    async def set_schedule(
        self,
        job: str,
        alias: Text,
        cron: str,
        args: Sequence[Text] | None = None,
        *,
        if_version: str | None = None,
        **options: Unpack[ScheduleOptions],
    ) -> JobSchedule:
        """Create the job's schedule with this alias, or replace it. A call that changes nothing writes nothing.

        What is not given returns to its default, except that the schedule keeps its pause unless `paused` is given.
        """
        path = conditional(schedule_path(job, alias), if_version)
        body = schedule_body(cron, args, options, self._on_warning)
        response = await self.transport.request("PUT", path, body, is_idempotent=True)
        self._report_warnings(response)
        return JobSchedule(response.body)

    async def edit_schedule(
        self, job: str, alias: Text, *, if_version: str | None = None, **changes: Unpack[ScheduleChanges]
    ) -> JobSchedule:
        """Change only what is given. Raises `NotFound` if the job has no schedule with this alias.

        It takes `cron`, `args` and the options of `set_schedule`. None clears an option, or one of the `parameters`.
        `parameters` are added to the present ones, while `args` and `env` replace them.
        """
        path = conditional(schedule_path(job, alias), if_version)
        body = schedule_patch(changes, self._on_warning)
        response = await self.transport.request("PATCH", path, body, is_idempotent=True)
        self._report_warnings(response)
        return JobSchedule(response.body)

    async def get_schedule(self, job: str, alias: Text) -> JobSchedule:
        """One schedule. Raises `NotFound` if the job has none with this alias."""
        return JobSchedule((await self.transport.request("GET", schedule_path(job, alias))).body)

    def schedules(self, job: str, *, parameters: ParameterFilter | None = None) -> AsyncGenerator[JobSchedule]:
        """The schedules of a job, oldest first. With `parameters`, only those that have exactly these values."""
        path = transport.with_query(schedules_path(job), {"param": arguments.parameter_pairs(parameters)})

        async def read() -> AsyncGenerator[JobSchedule]:
            async with aclosing(self.transport.pages(path)) as rows:
                async for row in rows:
                    yield JobSchedule(row)

        return read()

    async def pause_schedule(self, job: str, alias: Text, *, if_version: str | None = None) -> None:
        """Let a schedule start no runs until it is resumed. Runs that it has already queued go on."""
        path = conditional(f"{schedule_path(job, alias)}/pause", if_version)
        await self.transport.request("POST", path, is_idempotent=True)

    async def resume_schedule(self, job: str, alias: Text, *, if_version: str | None = None) -> None:
        """End the pause of a schedule, if it has one. The times during the pause are not made up."""
        path = conditional(f"{schedule_path(job, alias)}/resume", if_version)
        await self.transport.request("POST", path, is_idempotent=True)

    async def dismiss_schedule(
        self, job: str, alias: Text, *, reason: str | None = None, if_version: str | None = None
    ) -> Dismissal:
        """Give up the failures and missing times of one schedule. The job's other failures stay."""
        path = f"{schedule_path(job, alias)}/dismiss"
        return await self._dismiss(path, arguments.dismissal_body(reason), if_version)

    async def run_schedule(
        self, job: str, alias: Text, *, make_up_for: datetime | int | None = None, key: Text | None = None
    ) -> RunRef:
        """Enqueue an extra run of a schedule. A repeated call with the same `key` returns the first run.

        With `make_up_for`, the run is for that past time of the schedule. If that time was made up for before,
        this returns that run. If it has fired and not failed, also before a move, this raises `Conflict`.
        """
        query = {"for": arguments.past_time("make_up_for", make_up_for, self._clock)}
        response = await self._create(transport.with_query(f"{schedule_path(job, alias)}/run", query), None, key)
        self._report_warnings(response)
        return RunRef(values.to_text("job", job), response.body["Id"])

    async def remove_schedule(self, job: str, alias: Text, *, if_version: str | None = None) -> None:
        """Remove a schedule. Its runs go on. Raises `NotFound` if the job has none with this alias.

        If a response was lost and the next try finds no schedule, the first try may have removed it. That is a success.
        """
        try:
            await self.transport.request(
                "DELETE", conditional(schedule_path(job, alias), if_version), is_idempotent=True
            )
        except ClientError as error:
            # The transport raises the error of the lost response, with the later refusal as its cause.
            later = error.__cause__
            is_gone = error.outcome_unknown and isinstance(later, NotFound) and later.kind == "unknown-schedule"
            if not is_gone:
                raise
