"""The Python client of slimjobs. It uses only the standard library, and imports nothing of the server.

    client = Client("http://127.0.0.1:5000")
    run = client.wait(client.trigger("greet", ["Ada"]))
    print(run.status, client.logs(run))

Calls block, and each request has its own connection. Any node can answer, so the client tries its URLs in turn. It
repeats a write only if that cannot apply it twice; by default, triggers get an idempotency key for this. Results are
read-only views of the service's JSON, which tolerate older and newer servers.

deploy/client/pyproject.toml packages these files a second time, as `slimjobs_client`. So their imports are relative,
and they use nothing that needs Linux.

The names exported here are public; the modules are not. Read `client`, then `transport` (failover and retries), `watch`
and `events` (streams that resume), `arguments` and `values` (what callers pass), `results` and `errors`.
"""

from .arguments import Instant, RunFilters, RunLike, TriggerOptions
from .client import Client
from .connector import Connector
from .errors import (
    AccessDenied,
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
    DryRunResult,
    FollowUpRun,
    GroupProgress,
    JobRun,
    LogEvent,
    Pool,
    QueueRestriction,
    QueueState,
    RetryCount,
    RunRef,
    WaitCause,
    WorkStatus,
)
from .transport import ClientResponse

__all__ = [
    "AccessDenied",
    "AttentionItem",
    "Client",
    "ClientError",
    "ClientResponse",
    "Conflict",
    "Connector",
    "DryRunResult",
    "FollowUpRun",
    "GroupProgress",
    "Instant",
    "InvalidArgument",
    "InvalidField",
    "JobRun",
    "LimitReached",
    "LogEvent",
    "NotFound",
    "Pool",
    "QueueRestriction",
    "QueueState",
    "RequestInvalid",
    "RequestRefused",
    "ResponseLost",
    "RetryCount",
    "RunFilters",
    "RunLike",
    "RunRef",
    "ServerTooOld",
    "ServiceUnreachable",
    "TriggerOptions",
    "UnexpectedServer",
    "WaitCause",
    "WaitTimeout",
    "WorkStatus",
]
