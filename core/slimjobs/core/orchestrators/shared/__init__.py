"""The shared runner: a runner in a process of its own that serves several nodes, so that jobs outlive their leader.

`server.py` serves any `ports.Runner` on a Unix socket or a loopback port; `remote.py` is a `Runner` that calls it.
To the node it is like the Kubernetes API: unreachable at times, and back with a new list. It may not import the other
orchestrators, the supervisor or the log.

Any client that connects can execute programs as the runner's user. So a Unix socket admits only that user and
optionally one group. On a loopback port, each end checks that the other has its own user.

In reading order: `protocol.py` (the messages), `address.py` (listens, connects, and claims the runner), `connection.py`
(sends and receives messages), `server.py`, `handlers.py` (serves each kind of connection), `remote.py` with `calls.py`
(effects) and `streams.py` (observations, output and services).
"""

from slimjobs.core.orchestrators.errors import AddressTaken
from slimjobs.core.orchestrators.shared.address import Listening, claim_runner, listening, shown
from slimjobs.core.orchestrators.shared.remote import RemoteRunner, open_remote
from slimjobs.core.orchestrators.shared.server import serve_runner

__all__ = [
    "AddressTaken",
    "Listening",
    "RemoteRunner",
    "claim_runner",
    "listening",
    "open_remote",
    "serve_runner",
    "shown",
]
