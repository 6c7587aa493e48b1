"""Events of a run, from the accepted trigger until nothing of it is left.

    RunEnqueued -> RunAdmitted -> RunBound -> AttemptStarted/AttemptEnded ... -> RunSucceeded | RunFailed -> RunsExpired
    RunDeleted may come at any time before RunsExpired. RunGone follows once the object of a bound run is gone.

`slimjobs.projections.runs.states` has the states and their transitions.
"""

from __future__ import annotations

import base64
import re
from typing import Final, NewType

import msgspec

from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import added

RunId = NewType("RunId", bytes)
"""10 bytes, minted by the node that receives the trigger. Users see them as 16 lower-case base32 characters.

Not an integer: MessagePack has none above 64 bits, and Python salts the hashes of bytes against chosen collisions."""


RUN_ID_BYTES: Final = 10

DEFAULT_KEY_LIFETIME_MS: Final = 24 * 3600 * 1000
"""The lifetime of an idempotency key whose event names none. It is part of the format."""

_RUN_ID: Final = re.compile(r"[a-z2-7]{16}")

_ID_MODULUS: Final = 1 << 8 * RUN_ID_BYTES
_STEP: Final = 0x9E37_79B9_7F4A_7C15_F39D
"""Between the ids of a batch, modulo `_ID_MODULUS`. It is odd, so none comes twice, and namespace_pods look nothing
alike.
"""


def run_id_text(run: RunId) -> str:
    """The id as users see it: 16 characters of `a-z2-7`."""
    return base64.b32encode(run).decode().lower()


def parse_run_id(text: str) -> RunId | None:
    """Parses an id as users see it; None if it is invalid. Only the canonical lower-case form is valid."""
    return RunId(base64.b32decode(text.upper())) if _RUN_ID.fullmatch(text) else None


def ids_of_batch(first: bytes, count: int) -> list[RunId]:
    """The ids of a batch's runs, all of which follow from the first."""
    start = int.from_bytes(first)
    return [RunId(((start + at * _STEP) % _ID_MODULUS).to_bytes(RUN_ID_BYTES)) for at in range(count)]


# An idempotency key is remembered with its ids, and a batch may have ten thousand runs.
def pack_ids(runs: list[RunId]) -> bytes:
    """Ids in order: one after the other, or of a whole batch the first and how many they are (4 bytes)."""
    if len(runs) > 1 and runs == ids_of_batch(runs[0], len(runs)):
        return b"".join((runs[0], len(runs).to_bytes(4)))
    return b"".join(runs)


def unpack_ids(packed: bytes) -> list[RunId]:
    """The ids that `pack_ids` has packed."""
    if len(packed) == RUN_ID_BYTES + 4:
        return ids_of_batch(packed[:RUN_ID_BYTES], int.from_bytes(packed[RUN_ID_BYTES:]))
    return [RunId(packed[at : at + RUN_ID_BYTES]) for at in range(0, len(packed), RUN_ID_BYTES)]


def job_object_name(job: str, run: RunId) -> str:
    """The name of a run's object: a Kubernetes Job, or an object of the process runner."""
    return f"{job}-slimfaas-job-{run_id_text(run)}"


class RunEnqueued(msgspec.Struct, frozen=True, array_like=True, tag=20, gc=False):
    """A trigger was accepted. `definition` is the number of the definition version that accepted it."""

    run: RunId
    job: str
    definition: int
    overrides: Overrides = Overrides()
    path: str = ""


class RunAdmitted(msgspec.Struct, frozen=True, array_like=True, tag=21, gc=False):
    """The run left the queue and holds a slot."""

    run: RunId


class RunBound(msgspec.Struct, frozen=True, array_like=True, tag=22, gc=False):
    """The run is bound to this object, the only one that may ever be released for it."""

    run: RunId
    uid: str


class AttemptStarted(msgspec.Struct, frozen=True, array_like=True, tag=23, gc=False):
    """A pod or process of the run has started, at `started_at_ms` by the orchestrator's clock."""

    run: RunId
    attempt: int
    started_at_ms: int


class AttemptEnded(msgspec.Struct, frozen=True, array_like=True, tag=24, gc=False):
    """A pod or process of the run has ended. The run itself may continue with another."""

    run: RunId
    attempt: int
    ended_at_ms: int
    exit_code: int | None
    reason: str


@added(2)
class OutputKept(msgspec.Struct, frozen=True, array_like=True, tag=81, gc=False):
    """The last bytes that a failed attempt wrote. `truncated`: it wrote more. `error`: why they could not be read.

    It changes nothing in the state. It follows the attempt's `AttemptEnded`, possibly after the run has ended or
    expired, and after a failover it may come twice.
    """

    run: RunId
    job: str
    attempt: int
    output: bytes
    truncated: bool = False
    error: str = ""


class ImageNotPulled(msgspec.Struct, frozen=True, array_like=True, tag=25, gc=False):
    """The run's pod waits for its image (Kubernetes' ImagePullBackOff and its relatives)."""

    run: RunId
    detail: str


class ImageWaitEnded(msgspec.Struct, frozen=True, array_like=True, tag=33, gc=False):
    """The run's pod no longer waits for its image: it has it, or another pod has replaced it."""

    run: RunId


class ImageGivenUp(msgspec.Struct, frozen=True, array_like=True, tag=32, gc=False):
    """The run has waited for its image as long as its definition allows. Its object is to end as failed."""

    run: RunId


class RunSucceeded(msgspec.Struct, frozen=True, array_like=True, tag=26, gc=False):
    """The run succeeded and released its slot."""

    run: RunId


class RunFailed(msgspec.Struct, frozen=True, array_like=True, tag=27, gc=False):
    """The run failed and released its slot. `reason` is one CamelCase word, `detail` is text for people."""

    run: RunId
    reason: str
    detail: str = ""


class RunDeleted(msgspec.Struct, frozen=True, array_like=True, tag=28, gc=False):
    """Somebody deleted the run. It leaves the lists, and nothing of it may start any more."""

    run: RunId


class RunGone(msgspec.Struct, frozen=True, array_like=True, tag=29, gc=False):
    """The object of a deleted run is gone, with all its pods or processes."""

    run: RunId


class RunsExpired(msgspec.Struct, frozen=True, array_like=True, tag=30, gc=False):
    """Ended runs left the lists, because their time to live passed or newer ones replaced them."""

    runs: tuple[RunId, ...]


@added(2, "definition", "lifetime_ms")
class KeyUsed(msgspec.Struct, frozen=True, array_like=True, tag=31, gc=False):
    """An idempotency key was used. A repeated request gets the same runs as its answer.

    `key` is the digest of the key with its scope, `body` that of the parsed body. `runs` are the ids (`pack_ids`).
    The key counts towards the limit of `definition`, and is forgotten after `lifetime_ms`.
    """

    key: bytes
    body: bytes
    runs: bytes
    definition: str = ""
    lifetime_ms: int = DEFAULT_KEY_LIFETIME_MS
