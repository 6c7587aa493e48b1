"""A runner that adopts a container continues the former runner's copy of its output."""

from contextlib import closing

import pytest

from slimjobs.core.orchestrators.containers.log_frames import ROTATED, TimedText, loss
from slimjobs.core.orchestrators.containers.output import OutputCopy
from slimjobs.core.orchestrators.process.outputs.directory import OutputFiles, times_path
from slimjobs.core.orchestrators.process.outputs.reading import OutputReader
from slimjobs.core.ports.output import OutputGap, OutputQuery

NOTICE, GAP = loss(ROTATED).content, OutputGap(None, "engine")


@pytest.mark.parametrize(
    ("log", "added", "gap"),
    [((1, 2, 3, 4), b"4\n", None), ((2, 3, 4), NOTICE + b"3\n4\n", GAP), ((9,), NOTICE + b"9\n", GAP)],
)
async def test_adoption_keeps_what_the_engine_has_dropped(tmp_path, log, added, gap):
    path = tmp_path / "output"
    for seconds in ((1, 2, 3), log):
        with closing(OutputCopy(path, 4096, 0, [], lambda: None)) as copy:
            await copy._write([TimedText(1000 * second, b"%d\n" % second) for second in seconds])
    reader = OutputReader(OutputFiles(path, times_path(path)), OutputQuery("", ""))
    parts = list(iter(reader.next, None))
    assert b"".join(part.content for part in parts) == b"1\n2\n3\n" + added
    assert reader.summary.gap == parts[-1].gap == gap
