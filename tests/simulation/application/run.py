"""`python -m tests.simulation.application.run`: seeds of the application, with the options and output of `make sim`."""

from __future__ import annotations

from typing import Final

from tests.simulation.application.simulation import FAULT_NAMES, FAULT_SECONDS, play
from tests.simulation.run import Tier, command

APPLICATION: Final = Tier("tests.simulation.application.run", play, FAULT_SECONDS, FAULT_NAMES)

if __name__ == "__main__":
    command(APPLICATION)
