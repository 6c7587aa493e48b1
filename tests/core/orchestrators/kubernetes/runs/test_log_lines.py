"""A pod's log can be resumed at any byte, also after the kubelet has rotated it."""

import pytest

from slimjobs.core.orchestrators.kubernetes.runs.log_lines import LogLines
from slimjobs.core.ports.output import OutputSelection

TEXTS = [b"one\n", b"\n", b"same time\n", b"stderr is late\n", b"2030-01-01T00:00:09.000000000Z own\n", b"42"]
LINES = [b"2030-01-01T01:00:00.00000000%d+01:00 %s" % each for each in zip((1, 3, 3, 2, 4, 5), TEXTS, strict=True)]
LOG = b"".join(LINES)


def parts(*chunks, **selection):
    lines = LogLines(OutputSelection(**selection))
    return [part for chunk in (*chunks, b"") for part in lines.feed(chunk)]


def text(found):
    assert not any(part.gap for part in found)
    return b"".join(part.content for part in found)


@pytest.mark.parametrize(("timestamps", "whole"), [(False, b"".join(TEXTS)), (True, LOG)])
def test_every_position_resumes_without_gap_or_repeat(timestamps, whole):
    found = parts(*(bytes([byte]) for byte in LOG), timestamps=timestamps)
    for count, last in enumerate(found, 1):
        assert text(found[:count] + parts(LOG, timestamps=timestamps, position=last.position)) == whole


def test_rotation_is_a_gap_only_if_it_took_the_position():
    position = parts(*LINES[:3])[-1].position
    assert text(parts(*LINES[1:], position=position)) == b"".join(TEXTS[3:])
    for first in (4, 6):
        gap, *rest = parts(*LINES[first:], position=position)
        assert (gap.gap.cause, text(rest)) == ("engine", b"".join(TEXTS[first:]))


@pytest.mark.parametrize("size", [1, 1000])
def test_error_that_the_kubelet_appends_is_no_output(size):
    error = b"rpc error: code = NotFound desc = an error occurred when try to find container"
    log = LINES[0] + LINES[0][:36] + error + b"\n" + error
    assert text(parts(*(log[at : at + size] for at in range(0, len(log), size)))) == b"one\n" + error + b"\n"
