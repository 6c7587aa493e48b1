"""Searches for requests that kill a node in its pod. It needs what `make e2e` needs.

python -m tests.e2e.memory_search.run --minutes 30
python -m tests.e2e.memory_search.run --first 17 --seeds 1 --on kubernetes --for load

--for      sends                                                 also fails if
load       costly bodies, whose runs go through every stage      a modest caller is not served afterwards
crowd      up to 300 followers of a run that then writes 3 MB    no follower is served
ordinary   one large request that users really send              the idle nodes refuse it
"""

import argparse
import itertools
import random
import sys
import tempfile
import time
import traceback
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from tests.cluster.control_plane import control_plane
from tests.e2e.memory_search.support.clusters import kubernetes_cluster, process_cluster
from tests.e2e.memory_search.support.crowd import run_crowd
from tests.e2e.memory_search.support.episode import run_episode
from tests.e2e.memory_search.support.ordinary import run_ordinary
from tests.e2e.support.limit_scenario import grant_access
from tests.support.builds import CURRENT, RELEASED_CODE, extract_release

INSTALLATIONS = ("own-runner", "shared-runner", "kubernetes")
SEARCHES = {"load": run_episode, "crowd": run_crowd, "ordinary": run_ordinary}
RELEASES = {each.version: each for each in RELEASED_CODE}


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument(
        "--first", type=int, default=random.getrandbits(30), help="the first seed; default: a fresh one"
    )
    parser.add_argument("--seeds", type=int, default=1000, help="the most seeds to try")
    parser.add_argument("--minutes", type=float, default=30, help="no seed begins after this time")
    parser.add_argument("--on", nargs="+", choices=INSTALLATIONS, default=INSTALLATIONS, help="taken in turn")
    parser.add_argument("--for", dest="searches", nargs="+", choices=SEARCHES, default=SEARCHES, help="with each seed")
    parser.add_argument("--release", choices=RELEASES, help="drive this release instead of the working tree")
    arguments = parser.parse_args()
    if arguments.release and "kubernetes" in arguments.on:
        parser.error("--release needs --on own-runner or shared-runner")
    return arguments


def installations(arguments, root, stack):
    build = extract_release(root / "release", release=RELEASES[arguments.release]) if arguments.release else CURRENT
    found = {
        "own-runner": partial(process_cluster, build=build, size=1),
        "shared-runner": partial(process_cluster, build=build, size=3),
    }
    if "kubernetes" in arguments.on:
        grant_access(plane := stack.enter_context(control_plane(root / "plane")))
        found["kubernetes"] = partial(kubernetes_cluster, plane=plane)
    return [(name, found[name]) for name in arguments.on]


def main():
    arguments, passed, failed = parse_arguments(), 0, 0
    with tempfile.TemporaryDirectory() as root, ExitStack() as stack:
        turns = itertools.cycle(installations(arguments, Path(root), stack))
        deadline = time.monotonic() + 60 * arguments.minutes
        for seed in range(arguments.first, arguments.first + arguments.seeds):
            if time.monotonic() > deadline:
                break
            name, open_cluster = next(turns)
            for search in arguments.searches:
                began = time.monotonic()
                with tempfile.TemporaryDirectory(dir=root) as directory:
                    try:
                        summary = SEARCHES[search](seed, Path(directory), open_cluster)
                        passed += 1
                    except AssertionError as error:
                        summary = "FAILED: " + "".join(traceback.format_exception_only(error))
                        failed += 1
                seconds = time.monotonic() - began
                sys.stdout.write(f"--first {seed} --on {name} --for {search}: {seconds:.0f} s, {summary}\n")
                sys.stdout.flush()
    sys.stdout.write(f"{passed} passed, {failed} failed\n")
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main())
