"""What this version breaks on purpose in the documented interface of the last release. Empty it after a release.

Each comparison with the release names the breaks that it finds, and fails unless they are exactly those listed for its
part. The value of an entry quotes the break's step under "Upgrade from" in CHANGELOG.md:

    "commands": {"slimjobs history --search": "Replace `--search` with `-q`."},
"""

INTENDED_BREAKS: dict[str, dict[str, str]] = {
    "commands": {},
    "metrics": {},
    "openapi": {},
    "output": {
        "archives: archive new --key key --json": "Skip line types that you do not know",
        "configurations: diff other.yaml --json": "Run `slimjobs dismiss JOB`",
        "failures: retry --failed --dry-run --json": "To repeat work on purpose, add `--include-retried`",
        "history: history --csv --all-columns": "Compare `Reason` and `ExitCode` instead",
        "missing_work: changes --schedule part/lyon --json": "Add `--kind schedule`",
    },
    "python": {},
    "settings": {},
}


def assert_only_intended(part, found):
    """`found` has the name of each break in this part of the interface. As a dictionary, it also has details."""
    listed = INTENDED_BREAKS[part]
    details = found if isinstance(found, dict) else dict.fromkeys(found, "")
    unlisted = [f"{name!r} {detail}" for name, detail in sorted(details.items()) if name not in listed]
    assert not unlisted, "\n".join([f"mend these breaks, or list them in INTENDED_BREAKS[{part!r}]:", *unlisted])
    stale = sorted(listed.keys() - details.keys())
    assert not stale, f"these are not broken, so remove them from INTENDED_BREAKS[{part!r}]: {stale}"
