"""Static checks of the Dockerfile: its base image, its sources and its user.

tests/e2e/test_image.py builds and runs it.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

REPOSITORY: Final = Path(__file__).parents[2]
DOCKERFILE: Final = REPOSITORY / "deploy" / "Dockerfile"
Stage = list[tuple[str, str]]


def stages() -> list[Stage]:
    """The instructions of each stage with their arguments. Continued lines are joined, and comments are left out."""
    text = re.sub(r"^\s*#.*\n", "", DOCKERFILE.read_text(), flags=re.M).replace("\\\n", " ")
    found: list[Stage] = []
    for line in filter(None, map(str.strip, text.splitlines())):
        instruction, _, rest = line.partition(" ")
        if instruction == "FROM":
            found.append([])
        found[-1].append((instruction, rest.strip()))
    return found


def arguments_of(stage: Stage, instruction: str) -> list[str]:
    return [rest for name, rest in stage if name == instruction]


def context() -> set[str]:
    """The files that a build may use: the exceptions in an ignore file that excludes everything."""
    everything, *lines = DOCKERFILE.with_name("Dockerfile.dockerignore").read_text().split()
    assert everything == "*"
    return {line.removeprefix("!") for line in lines if line.startswith("!")}


def test_stages_share_a_pinned_slim_base() -> None:
    build, final = stages()
    [base] = arguments_of(final, "FROM")
    assert re.fullmatch(r"python:3\.15-slim", base), "neither a host nor `latest`"
    assert arguments_of(build, "FROM") == [f"{base} AS build"]
    assert not re.search(r"https?://|index-url|extra-index", DOCKERFILE.read_text())


def test_installs_are_locked_by_hash() -> None:
    build, final = stages()
    installs = [each for run in arguments_of(build, "RUN") for each in re.findall(r"pip install ([^&]+)", run)]
    locked, own = installs
    for option in ("--no-deps", "--require-hashes", "--only-binary :all:", "-r requirements.lock"):
        assert option in locked
    for option in ("--no-deps", "--no-index", "--no-build-isolation"):
        assert option in own
    assert not any("pip install" in run for run in arguments_of(final, "RUN"))


def test_image_runs_unprivileged() -> None:
    _, final = stages()
    [user] = arguments_of(final, "USER")
    number, _, group = user.partition(":")
    assert int(number) > 0
    assert int(group) > 0
    names = [name for name, _ in final]
    assert "RUN" not in names[names.index("USER") :]
    variables = " ".join(arguments_of(final, "ENV")).split()
    assert {"PYTHONDONTWRITEBYTECODE=1", "MALLOC_ARENA_MAX=1", "SlimData__Directory=/database"} <= set(variables)
    assert "PYTHONNODEBUGRANGES=1" in variables
    assert "GLIBC_TUNABLES=glibc.malloc.tcache_count=0" in variables
    assert arguments_of(final, "ENTRYPOINT") == ['["slimjobs"]']
    assert arguments_of(final, "CMD") == ['["serve"]']


def test_context_equals_the_copied_files() -> None:
    build, _ = stages()
    copied = {source for copy in arguments_of(build, "COPY") for source in copy.split()[:-1]}
    assert copied == context()
    assert all((REPOSITORY / source).exists() for source in copied)


def test_image_has_every_package() -> None:
    roots = {root.name for root in REPOSITORY.iterdir() if (root / "slimjobs").is_dir()}
    copied = {source.removesuffix("/slimjobs") for source in context()}
    assert len(roots) == 5
    assert roots <= copied
