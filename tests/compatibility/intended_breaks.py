"""What this version breaks on purpose in the documented interface of the last release. Empty it after a release.

Each comparison with the release names the breaks that it finds, and fails unless they are exactly those listed for its
part. The value of an entry quotes the break's step under "Upgrade from" in CHANGELOG.md:

    "commands": {"slimjobs history --search": "Replace `--search` with `-q`."},
"""

INTENDED_BREAKS: dict[str, dict[str, str]] = {
    "commands": {},
    "metrics": {},
    "openapi": {
        "POST /runs/{id}/retry query skipRetried: default changed from False to True": "add `--include-retried`",
        "Schedule.EditObstacle: enum changed from ['AddedExternally', 'Declared', 'HiddenValues'] to ['Declared']": (
            "Edit the others with `PATCH`"
        ),
    },
    "output": {
        "history: history --csv --all-columns": "add the columns `ScheduledDate` and `Error` at its end",
        **dict.fromkeys(
            (
                f"{section}: status --json"
                for section in ("after the outage", "make_up_of_a_job", "queues", "single_dismissals")
            ),
            "Read `slimjobs missing --json`",
        ),
        "history: events --job broken --from 1 --json": "Skip the types that you do not know",
        "archives: archive new --key key --json": "Skip the types that you do not know",
        "configurations: check unquoted.yaml": "Put them in quotes.",
        "configurations: check unquoted.yaml --json": "Put them in quotes.",
        "configurations: check --strict unquoted.yaml": "Put them in quotes.",
        "configurations: check --strict unquoted.yaml --json": "Put them in quotes.",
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
