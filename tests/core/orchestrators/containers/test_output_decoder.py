"""Overlapping responses of the engine become one output."""

import pytest

from slimjobs.core.orchestrators.containers import log_frames

NOTICE = log_frames.loss(log_frames.ROTATED).content


class OutputDecoder:
    """The decoder, with its results as bytes."""

    def __init__(self, secrets):
        self._decoder = log_frames.OutputDecoder(secrets)
        self.restart = self._decoder.restart

    def __getattr__(self, name):
        method = getattr(self._decoder, name)
        return lambda *args, **options: b"".join(text.content for text in method(*args, **options))


def frames(*lines):
    contents = ((stream, b"2030-01-01T00:00:%sZ %s" % (second, text)) for stream, second, text in lines)
    return b"".join(bytes([stream, 0, 0, 0]) + len(content).to_bytes(4) + content for stream, content in contents)


LINES = [(1, b"01", b"a\n"), (1, b"02", b"a\n"), (2, b"01.999999999", b"b\n"), (1, b"02", b"a\n"), (2, b"03", b"c")]


def test_connection_may_break_at_any_byte():
    whole = frames(*LINES)
    for cut in range(len(whole)):
        decoder = OutputDecoder([])
        output = b"".join(decoder.feed(bytes([byte])) for byte in whole[:cut])
        decoder.restart()
        assert output + decoder.feed(whole) == b"a\na\nb\na\nc"


def test_last_frame_of_a_poll_counts_when_the_next_poll_ends_with_it_too():
    def poll(*texts):
        decoder.restart()
        return decoder.feed(frames(*((1, b"01", text) for text in texts)), hold_last=True) + decoder.confirm_last()

    decoder = OutputDecoder([])
    assert poll() == b""
    assert poll(b"one\n", b"t\n") == b"one\n"
    assert poll(b"one\n", b"two\n", b"t\n") == b"two\n"
    assert [poll(b"one\n", b"two\n", b"three\n") for _ in range(5)] == [b"", b"three\n", b"", b"", b""]


def test_rotation_of_copied_lines_loses_nothing():
    decoder = OutputDecoder([])
    decoder.feed(frames(*LINES[:3]))
    decoder.restart()
    assert decoder.feed(frames(*LINES[1:])) == b"a\nc"


def test_old_output_is_requested_again_only_for_an_unfinished_line():
    start_of_2030 = 1_893_456_000
    for stderr, second in (([], 49), ([(2, b"10", b"whole\n")], 49), ([(2, b"10", b"part")], 9)):
        decoder = OutputDecoder([])
        assert decoder.restart() == 0
        decoder.feed(frames(*stderr, (1, b"50", b"a\n")))
        assert decoder.restart() == start_of_2030 + second
        assert decoder.feed(frames((1, b"50", b"a\n"), (2, b"51", b"b\n"))) == b"b\n"


def test_secret_is_masked_across_frames_of_the_other_stream():
    decoder = OutputDecoder([b"secret"])
    output = decoder.feed(frames((1, b"01", b"sec"), (2, b"01", b"warning\n"), (1, b"01", b"ret sec")))
    assert output + decoder.finish() == b"warning\n*** sec"


@pytest.mark.parametrize("second", [b"01", b"02"])
def test_emptied_log_is_reported_and_its_new_lines_are_not_skipped(second):
    decoder = OutputDecoder([])
    decoder.feed(frames((1, b"01", b"1\n"), (1, b"01", b"2\n")))
    for expected in (NOTICE + b"7\n8\n9\n", b""):
        decoder.restart()
        assert decoder.feed(frames(*((1, second, b"%d\n" % number) for number in (7, 8, 9)))) == expected
    assert decoder.finish() == b""


def test_emptied_log_of_equal_lines_is_noticed_by_their_count():
    decoder = OutputDecoder([])
    decoder.feed(frames(*[(1, b"01", b"y\n")] * 3))
    decoder.restart()
    assert decoder.feed(frames((1, b"01", b"y\n"))) + decoder.finish() == NOTICE


def test_error_of_the_engine_is_reported_once():
    error, decoder = b"Error grabbing logs: invalid character\n", OutputDecoder([])
    response = frames(LINES[0]) + b"\3\0\0\0" + len(error).to_bytes(4) + error
    assert decoder.feed(response) == b"a\nslimjobs: output may be missing here: " + error
    decoder.restart()
    assert decoder.feed(response) == b""
