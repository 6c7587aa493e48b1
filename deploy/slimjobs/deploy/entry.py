"""The entry point of the command `slimjobs`. Handles ctrl-C even while the rest is still being imported."""

from __future__ import annotations

import gc
import signal
import sys

from slimjobs.deploy.exits import ExitCode
lazy from slimjobs.deploy.cli.main import main as run
lazy from slimjobs.deploy.lean_modules import strip_later_imports


def main() -> None:
    """Run the command line. An interrupted command ends without a message."""
    sys.unraisablehook = _exit_on_ignored_interrupt
    try:
        if sys.argv[1:2] in (["serve"], ["runner"]):
            strip_later_imports()
        run()
    except KeyboardInterrupt:
        sys.exit(ExitCode.INTERRUPTED)
    finally:
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # another ctrl-C during the interpreter's shutdown ends it at once
        gc.freeze()  # spares the shutdown its collections of all modules and classes, which take milliseconds


def _exit_on_ignored_interrupt(unraisable: sys.UnraisableHookArgs) -> None:
    """End the process if ctrl-C arrived in a finalizer or a weak reference's callback, for example during an import.

    Python cannot raise an exception from there. It would print a traceback and continue.
    """
    if unraisable.exc_type is KeyboardInterrupt:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.raise_signal(signal.SIGINT)
    sys.__unraisablehook__(unraisable)
