"""The Python client of slimjobs. It imports nothing of the server, and `Client` uses only the standard library.

    client = Client("http://127.0.0.1:5000")
    run = client.wait(client.trigger("greet", ["Ada"]))
    print(run.status, client.logs(run))

`Client` blocks, and `AsyncClient` has the same methods for asyncio and trio. Any node can answer, so a client tries its
URLs in turn. It repeats a write only if that cannot apply it twice; by default, triggers get an idempotency key for
this. Results are read-only views of the service's JSON, which tolerate older and newer servers.

deploy/client/pyproject.toml packages these files a second time, as `slimjobs_client`. So their imports are relative,
and they use nothing that needs Linux.

The names exported here are public; the modules are not. Read the package `asynchronous`, from which `blocking` is
generated. Then read `arguments` and `values` (what callers pass), `results` and `errors`.
"""

from typing import TYPE_CHECKING

from .arguments import Instant, RunFilters, RunLike, TriggerOptions
from .client import Client
from .connector import Connector
from .errors import (
    AccessDenied,
    Changed,
    ClientError,
    Conflict,
    InvalidArgument,
    InvalidField,
    LimitReached,
    NotFound,
    RequestInvalid,
    RequestRefused,
    ResponseLost,
    ServerTooOld,
    ServiceUnreachable,
    UnexpectedServer,
    WaitTimeout,
)
from .results import (
    AttentionItem,
    Dismissal,
    DryRunResult,
    FollowUpRun,
    GroupProgress,
    JobRun,
    LogEvent,
    MissingItem,
    MissingList,
    MissingRetry,
    Pool,
    QueueRestriction,
    QueueState,
    RetryCount,
    RunCount,
    RunRef,
    WaitCause,
    WorkStatus,
)
from .schedule_arguments import ScheduleChanges, ScheduleOptions
from .schedule_results import JobSchedule, ScheduleOutcome
from .search_results import OutputMatch, SearchCoverage
from .transport import ClientResponse

__all__ = [
    "AccessDenied",
    "AttentionItem",
    "Changed",
    "Client",
    "ClientError",
    "ClientResponse",
    "Conflict",
    "Connector",
    "Dismissal",
    "DryRunResult",
    "FollowUpRun",
    "GroupProgress",
    "Instant",
    "InvalidArgument",
    "InvalidField",
    "JobRun",
    "JobSchedule",
    "LimitReached",
    "LogEvent",
    "MissingItem",
    "MissingList",
    "MissingRetry",
    "NotFound",
    "OutputMatch",
    "Pool",
    "QueueRestriction",
    "QueueState",
    "RequestInvalid",
    "RequestRefused",
    "ResponseLost",
    "RetryCount",
    "RunCount",
    "RunFilters",
    "RunLike",
    "RunRef",
    "ScheduleChanges",
    "ScheduleOptions",
    "ScheduleOutcome",
    "SearchCoverage",
    "ServerTooOld",
    "ServiceUnreachable",
    "TriggerOptions",
    "UnexpectedServer",
    "WaitCause",
    "WaitTimeout",
    "WorkStatus",
]

# `AsyncClient` is imported when it is first used. `import *` leaves it out, since that must work without the extra.
if TYPE_CHECKING:
    from .async_client import AsyncClient

    __all__ += ["AsyncClient"]
else:

    def __getattr__(name: str) -> object:
        if name != "AsyncClient":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        try:
            from .async_client import AsyncClient  # noqa: PLC0415 - a lazy import could not advise the extra
        except ModuleNotFoundError as error:
            distribution = "slimjobs" if "." in __name__ else "slimjobs-client"
            raise ImportError(f"AsyncClient needs the extra 'async': install {distribution}[async] ({error})") from None
        return AsyncClient
