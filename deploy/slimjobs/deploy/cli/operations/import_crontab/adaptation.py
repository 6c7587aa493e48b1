"""Changes imported jobs where an exact copy would hide failures or pile up runs.

Each change comes with a text, which is printed as a comment beside it.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.configuration.cron.grammar import parse_cron
from slimjobs.core.configuration.shell.pipefail import needs_pipefail
from slimjobs.core.configuration.shell.script import SHELLS, Redirection, Script, base_name, parse_script
from slimjobs.deploy.cli.operations.import_crontab.failure_edits import with_failures_shown
from slimjobs.deploy.cli.operations.import_crontab.job import Assignment, ImportedJob
from slimjobs.deploy.cli.operations.import_crontab.locks import Lock, find_lock
from slimjobs.deploy.cli.operations.import_crontab.machine import CRON_PATH, CronDefaults

_USUAL_FOLDERS: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/sbin:/snap/bin"
_OVERLAPPING_SLOTS: Final = 10


def adapted_variables(defaults: CronDefaults) -> tuple[Assignment, ...]:
    """The `PATH` and `USER` that other versions of cron provide, and the machine's locale.

    The additional folders come last in `PATH`, so a command finds the same programs as before.
    """
    return (
        Assignment("PATH", f"{CRON_PATH}:{_USUAL_FOLDERS}", change=f"the usual folders follow cron's {CRON_PATH}"),
        Assignment("USER", defaults.user, change="added, as some versions of cron set it"),
        *(Assignment(name, value, change="added from this machine's locale") for name, value in defaults.locale),
    )


def adapt_job(job: ImportedJob, defaults: CronDefaults) -> ImportedJob:
    """The job with every change that applies to it."""
    script = parse_script(job.script)
    job = _with_output(_with_pipefail(job, defaults), script)
    return _with_overlap_rule(with_failures_shown(job), script)


def _with_pipefail(job: ImportedJob, defaults: CronDefaults) -> ImportedJob:
    [shell] = job.shell
    if not needs_pipefail(shell, job.script, has_bash=defaults.bash is not None):
        return job
    effect = "so a pipe fails if any of its programs does"
    if base_name(shell) == "bash" or defaults.bash is None:
        change = f"-o pipefail, {effect}"
    else:
        shell, change = defaults.bash, f"bash -o pipefail instead of {base_name(shell)}, {effect}"
    return job._replace(shell=(shell, "-o", "pipefail"), changes=(*job.changes, change))


def _with_output(job: ImportedJob, script: Script) -> ImportedJob:
    if base_name(job.shell[0]) not in SHELLS or not (silencers := _final_silencers(script)):
        return job
    start, end = silencers[0].start, silencers[-1].end
    change = f"removed the final {job.script[start:end].strip()}, so the output is stored"
    return job._replace(script=job.script[:start] + job.script[end:], changes=(*job.changes, change))


def _final_silencers(script: Script) -> list[Redirection]:
    """The redirections at the end of a line, if all they do is discard both stdout and stderr."""
    commands = list(script.commands)
    if len(commands) > 1 and not commands[-1].end and commands[-2].operator == ";":
        commands.pop()
    last = commands[-1]
    if script.is_malformed or not (last.words or (len(commands) > 1 and commands[-2].operator == ")")):
        return []
    outputs = [each for each in last.redirections if ">" in each.operator]
    ends = [*(each.start for each in outputs[1:]), last.end]
    discarded = set[str]()
    for (operator, target, _, end), expected_end in zip(outputs, ends, strict=False):
        stream = operator[0] if operator[0].isdecimal() else "1"
        if end != expected_end:  # an argument follows it
            return []
        if target == "/dev/null":
            discarded |= {"1", "2"} if operator in ("&>", "&>>", ">&") else {stream}
        elif operator.endswith(">&") and target in discarded:
            discarded.add(stream)
        else:
            return []
    return outputs if discarded == {"1", "2"} else []


def _with_overlap_rule(job: ImportedJob, script: Script) -> ImportedJob:
    """Forbid overlapping runs, or give the job several slots if it runs every minute without a lock.

    Such a line is often a dispatcher, such as Laravel's, which would miss tasks if a run were skipped.
    """
    if len(parse_cron(job.schedule).minutes.values) == 60 and find_lock(script) is Lock.NONE:
        change = f"{_OVERLAPPING_SLOTS} slots, since a command for every minute may rely on overlapping"
        return job._replace(slots=_OVERLAPPING_SLOTS, changes=(*job.changes, change))
    change = "Forbid in its schedule, so runs do not pile up behind a slow one"
    return job._replace(forbids_overlap=True, changes=(*job.changes, change))
