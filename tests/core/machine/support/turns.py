"""Measures the turns of a scene's node in executed lines. A leader sends no heartbeat during a turn."""

from unittest.mock import patch

from tests.support.work import lines_of


def longest_turn(scene, seconds):
    """Lets this time pass in an `AlertScene`. Returns the lines of its longest turn, and the messages."""
    machine = type(scene.world.machine)
    handle, lengths = machine.handle, []

    def counted(*arguments):
        outputs = []
        lengths.append(lines_of(lambda: outputs.extend(handle(*arguments))))
        return outputs

    with patch.object(machine, "handle", counted):
        received = scene.wait(seconds)
    return max(lengths), received
