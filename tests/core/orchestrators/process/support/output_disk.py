"""A runner's outputs in real files, with a simulated clock and volume."""

import itertools
import random
import uuid
from contextlib import closing

from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.orchestrators.process.guard.output import TimedOutput
from slimjobs.core.orchestrators.process.outputs import store
from slimjobs.core.orchestrators.process.outputs.directory import Outputs, times_path
from slimjobs.core.orchestrators.process.outputs.reading import OutputReader
from slimjobs.core.orchestrators.process.states import Program, RunObject
from slimjobs.core.ports.output import OutputQuery, OutputSelection
from slimjobs.eventlog.storage.files import Volume

MIB = 2**20


def noise(size):
    return random.Random(size).randbytes(size)


OPEN_OUTPUTS = []
"""Those of each `Disk`. A fixture closes them after the test."""


class Disk:
    """A runner's outputs, on a volume of which others take `foreign` bytes."""

    def __init__(self, path, max_stored=1024 * MIB, total=10_000 * MIB, uids=(), now=1000):
        self.path, self.total, self.foreign, self.now = path, total, 0, now
        self.outputs = Outputs(path, 4 * MIB, max_stored, self.volume, lambda: self.now)
        OPEN_OUTPUTS.append(self.outputs)
        self.outputs.prepare(uids)
        self._numbers = itertools.count()

    def used(self):
        return sum(store.allocated_bytes(each) for each in self.path.rglob("*") if each.is_file())

    def volume(self):
        return Volume(self.total, max(0, self.total - self.foreign - self.used()))

    def ended(self, text, job="job", days=7):
        run = RunObject(
            f"{job}-slimfaas-job-a",
            str(uuid.UUID(int=next(self._numbers))),
            "",
            b"",
            "",
            Program((), store_output_days=days),
        )
        path = self.outputs.path(run.uid, 1)
        with closing(TimedOutput(bytes(path), bytes(times_path(path)), 4 * MIB)) as output:
            output.write(text, self.now)
        return replace(run, attempts=(ports.ObservedAttempt(1, 0),), ended_at_ms=self.now, ttl_seconds=60)

    def expired(self, *arguments, **options):
        self.outputs.retire(run := self.ended(*arguments, **options), [1])
        self.upkeep()
        return run

    def upkeep(self, *objects):
        list(self.outputs.upkeep(objects))

    def reader(self, run, tail=None, timestamps=False):
        query = OutputQuery("", "", 1, tail, selection=OutputSelection(timestamps=timestamps))
        return OutputReader(self.outputs.open(run.uid, 1), query)

    def read(self, run, **options):
        try:
            return b"".join(part.content for part in iter(self.reader(run, **options).next, None))
        except ports.OutputMissing:
            return None
