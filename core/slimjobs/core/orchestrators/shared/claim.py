"""Keeps a copy of a node's data directory away from the shared runner that the node itself is using.

Both would lead the same cluster, and each would delete the other's runs as unknown. The lock of a directory cannot
prevent that, so the node also binds an abstract Unix socket whose name is derived from its identity and the runner's
address. The kernel frees the name when the process ends. Nothing listens on it.
"""

from __future__ import annotations

import errno
import hashlib
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager

from slimjobs.core.configuration.setting_types import RunnerAddress, UnixAddress
from slimjobs.core.orchestrators.shared.address import AddressTaken, shown


@contextmanager
def claim_runner(address: RunnerAddress, incarnation: str) -> Iterator[None]:
    """Be the only node of this incarnation at the runner during the block. Raises `AddressTaken`."""
    runner = os.path.realpath(address.path) if isinstance(address, UnixAddress) else str(address.port)
    digest = hashlib.blake2b(os.fsencode(f"{incarnation} {runner}"), digest_size=16).hexdigest()
    with socket.socket(socket.AF_UNIX) as claim:
        try:
            claim.bind(f"\0slimjobs-{digest}")
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            raise AddressTaken(
                f"SlimFaas__Runner: {shown(address)} is used by a running node with a copy of this data directory, and "
                "each would delete the other's jobs. Stop that node, or give this one another runner"
            ) from None
        yield
