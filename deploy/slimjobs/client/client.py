"""`Client`, whose calls block."""

from .blocking.operations import Operations
from .blocking.schedules import ScheduleOperations


class Client(Operations, ScheduleOperations):
    """A client of a slimjobs service. It needs no closing, and threads may share it.

    Args:
        url: One URL, or those of several nodes as a list or separated by commas. By default `SLIMJOBS_URL`, else
            `http://127.0.0.1:5000`.
        token: A bearer token, or a function that returns the current one. By default `SLIMJOBS_TOKEN`.
        ca_file: The PEM file of a private CA. By default `SLIMJOBS_CA_FILE`, else the system's CAs.
        timeout: The seconds that a node may stay silent after a request.
        connect_timeout: The seconds that connecting to one node may take.
        retry_seconds: For how long a call retries while the service is unavailable; 0 tries each URL once.
        generate_keys: Give triggers and retries without a `key` a random one, so that they can be sent again after a
            lost response.
        on_retry: Called with the error before each pause. By default it is logged to `slimjobs.client`.
        on_warning: Called with each of the `Warnings` in the response to a trigger or a schedule, for gaps in the
            history, and when the service ignores the token. By default it is logged there too.
        connector: Replaces `token` and `ca_file`, for other ways to set up TLS or to identify the caller.
        clock: Returns the time from which relative times count, if the service has a virtual clock.

    Seconds may be given as a `timedelta`. Every method raises `ClientError`.
    """
