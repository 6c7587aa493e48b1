"""Turns the arguments of `.ci/run` into a line for each stage: its name, and the tests to which it is limited.

It runs before the virtual environment exists, so it needs only the standard library.
"""

import argparse
import subprocess
import sys

from tests.ci.areas import AREAS, WHOLE_STAGES, files_of, stage_of
from tests.ci.changes import changed_since, touched_areas
from tests.ci.gate import GATE
from tests.scheduling import TESTS

STAGES = ("test", "lint-workflow", "test-docs", "dist", "test-newest", "test-future", "test-slow", "e2e")
"""Targets of the Makefile, in the order in which they run. The control plane compiles until `e2e` begins."""

SKIP_OLDER_RELEASES = "--skip-older-releases"
"""An option of tests/conftest.py. In `test-slow`, it leaves out only tests of the area `releases`."""

NAMES = f"'gate', 'all', an area ({', '.join(sorted(AREAS))}) or a stage ({', '.join(STAGES)})"


def plan(names):
    """The stages that these names select, with their arguments for pytest. An empty list means the whole stage."""
    whole, tests = set(), set()
    for name in names:
        if name == "all":
            whole.update(STAGES)
        elif name == "gate":
            whole.add("test")
            tests.update(GATE)
        elif name in AREAS:
            whole.update(WHOLE_STAGES.get(name, ()))
            tests.update(files_of(name))
        elif name in STAGES:
            whole.add(name)
        else:
            raise ValueError(f"'{name}' is not {NAMES}")
    tests -= {each for each in tests if "::" in each and each.partition("::")[0] in tests}
    by_stage = {stage: sorted(f"tests/{each}" for each in tests if stage_of(each) == stage) for stage in STAGES}
    if "gate" in names and "releases" not in names:
        by_stage["test-slow"].append(SKIP_OLDER_RELEASES)
    return {stage: [] if stage in whole else own for stage, own in by_stage.items() if own or stage in whole}


def main():
    parser = argparse.ArgumentParser(".ci/run", description="Without arguments, it runs the gate.", add_help=False)
    parser.add_argument("names", nargs="*", metavar="NAME", help=NAMES)
    parser.add_argument("--since", metavar="COMMIT", help="run the areas that the changes since this commit touch")
    parser.add_argument("--list", action="store_true", help="list what would run, and run nothing")
    parser.add_argument("-h", "--help", action="store_true", help="show this text")
    options = parser.parse_intermixed_args()
    # `.ci/run` runs whatever is written to stdout, so all text for people goes to stderr.
    if options.help:
        parser.exit(0, parser.format_help())
    try:
        if options.since is None:
            stages = plan(options.names or ["gate"])
        else:
            touched = sorted(touched_areas(changed_since(options.since, TESTS.parent)))
            sys.stderr.write(f"The changes since {options.since} touch: {', '.join(touched) or 'no area'}\n")
            stages = plan([*options.names, *touched])
    except subprocess.CalledProcessError as error:
        parser.error(f"cannot compare with '{options.since}': {error.stderr.strip()}")
    except ValueError as error:
        parser.error(str(error))
    if options.list:
        parser.exit(0, "".join("\n  ".join([stage, *tests]) + "\n" for stage, tests in stages.items()))
    sys.stdout.writelines(" ".join([stage, *tests]) + "\n" for stage, tests in stages.items())


if __name__ == "__main__":
    main()
