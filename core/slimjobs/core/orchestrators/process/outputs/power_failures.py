"""Marks the outputs that a power failure may have cut short: those of the processes that were running then.

While a runner is open, a file holds the kernel's boot id. If the next runner finds another id there, the machine has
gone down under the former one. After a crash of the runner alone, the kernel still has all that was written.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Final

from slimjobs.core.orchestrators.process.guard.output import HAS_LOSS, LOST_POWER, TimedOutput
from slimjobs.core.orchestrators.process.outputs.directory import Outputs, times_path
from slimjobs.core.orchestrators.process.outputs.reading import Marks
from slimjobs.core.orchestrators.process.outputs.tracks import RingFile
from slimjobs.core.orchestrators.process.states import RunObject
from slimjobs.eventlog import paths
from slimjobs.eventlog.storage.files import write_atomically

_BOOT_ID: Final = Path("/proc/sys/kernel/random/boot_id")


@contextmanager
def detecting_power_failures(file: Path, outputs: Outputs, objects: Iterable[RunObject]) -> Iterator[None]:
    """Put this around the life of a runner. Blocks. A disk that fails does not keep the runner from starting."""
    with suppress(OSError):
        boot_id = _BOOT_ID.read_bytes()
        if paths.exists(file) and file.read_bytes() != boot_id:
            for run in objects:
                if run.running:
                    _mark(outputs.path(run.uid, run.last_attempt), outputs.max_bytes)
        write_atomically(file, boot_id)
    yield
    with suppress(OSError):
        file.unlink()


def _mark(text: Path, limit: int) -> None:
    for path in (text, times := times_path(text)):
        if paths.exists(path) and not RingFile(path).has_header():
            path.unlink()
    flags = Marks(RingFile(times)).flags if paths.exists(times) else 0
    with closing(TimedOutput(bytes(text), bytes(times), limit, flags=flags)) as output:
        output.add_flags(HAS_LOSS | LOST_POWER)
