"""`python -m tests.simulation.programs.run`: seeds of whole programs, with the options and output of `make sim`."""

from __future__ import annotations

from typing import Final

from tests.simulation.programs.faults import FAULT_NAMES
from tests.simulation.programs.simulation import FAULT_SECONDS, play
from tests.simulation.run import Tier, command

PROGRAMS: Final = Tier("tests.simulation.programs.run", play, FAULT_SECONDS, FAULT_NAMES)

if __name__ == "__main__":
    command(PROGRAMS)
