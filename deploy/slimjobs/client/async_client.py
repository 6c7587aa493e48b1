"""`AsyncClient`, for asyncio and trio. It needs the extra `async`."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Self

from . import arguments
from .asynchronous.operations import AsyncOperations
from .asynchronous.schedules import AsyncScheduleOperations
from .errors import ClientError
from .values import Seconds


class AsyncClient(AsyncOperations, AsyncScheduleOperations):
    """A client of a slimjobs service, which the tasks of one event loop may share.

        async with AsyncClient("http://127.0.0.1:5000") as client:
            run = await client.wait(await client.trigger("greet", ["Ada"]))

    It has the methods and the settings of `Client`, except for `connector`. A cancelled call returns at once, and never
    cancels a run. Connections are kept open only within `async with`.
    """

    def __init__(
        self,
        url: str | Sequence[str] | None = None,
        *,
        token: str | Callable[[], str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        timeout: Seconds = 30.0,
        connect_timeout: Seconds = 5.0,
        retry_seconds: Seconds = 30.0,
        generate_keys: bool = True,
        on_retry: Callable[[ClientError], None] | None = None,
        on_warning: Callable[[str], None] | None = None,
        clock: Callable[[], datetime] = arguments.system_clock,
    ) -> None:
        super().__init__(
            url,
            token=token,
            ca_file=ca_file,
            timeout=timeout,
            connect_timeout=connect_timeout,
            retry_seconds=retry_seconds,
            generate_keys=generate_keys,
            on_retry=on_retry,
            on_warning=on_warning,
            clock=clock,
        )
        self.transport.keeps_connections = False

    async def __aenter__(self) -> Self:
        self.transport.keeps_connections = True
        return self

    async def __aexit__(self, *_: object) -> None:
        self.transport.keeps_connections = False
        await self.transport.close_idle_connections()
