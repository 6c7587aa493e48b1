"""Turns each line of a crontab into a job, a variable or a comment."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from typing import Final

from slimjobs.core.configuration.cron.zones import time_zone_complaint
from slimjobs.core.configuration.document.jobs import read_texts
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.configuration.shell.script import parse_script
from slimjobs.deploy.cli.operations.import_crontab import differences, syntax
from slimjobs.deploy.cli.operations.import_crontab.adaptation import adapt_job, adapted_variables
from slimjobs.deploy.cli.operations.import_crontab.distinct_names import with_distinct_names
from slimjobs.deploy.cli.operations.import_crontab.job import Assignment, ImportedJob
from slimjobs.deploy.cli.operations.import_crontab.locks import Lock, find_lock
from slimjobs.deploy.cli.operations.import_crontab.machine import CRON_PATH, CronDefaults, is_only_a_user
from slimjobs.deploy.cli.operations.import_crontab.names import job_name
from slimjobs.deploy.cli.operations.import_crontab.syntax import NotImportable
from slimjobs.deploy.cli.operations.import_crontab.times import convert_times, refuse_further_fields

_MAX_LINE: Final = 10_000
"""In characters. Debian's cron takes a tenth of that, and reading a command takes a thousand times its size."""


class Conversion:
    """The result for a whole crontab. Lines are numbered from 1."""

    def __init__(self, text: str, defaults: CronDefaults, *, has_users: bool, adapts: bool = True) -> None:
        self.jobs: dict[str, ImportedJob] = {}
        self.comments: dict[int, list[str]] = {}  # by line, without the `#`
        self.commented_out: dict[int, list[str]] = {}  # the same for other lines, each after its reason
        self.notes: list[tuple[int, str]] = []
        self.rejected_lines = 0
        self._defaults, self._has_users, self._adapts = defaults, has_users, adapts
        preset = {"SHELL": "/bin/sh", "PATH": CRON_PATH, "HOME": defaults.home, "LOGNAME": defaults.user}
        self._variables = {name: Assignment(name, value) for name, value in preset.items()}
        if adapts:
            self._variables |= {each.name: each for each in adapted_variables(defaults)}
        self._unused: dict[int, str] = {}
        for number, line in enumerate(text.split("\n"), 1):
            try:
                self._read(number, line.lstrip(syntax.BLANKS))
            except NotImportable as error:
                self.rejected_lines += 1
                self._comment_out(number, line, f"not imported: {error}")
        for number, line in self._unused.items():
            self._comment_out(number, line, "this value applies to no imported command")
        self.notes.sort(key=lambda note: note[0])
        if adapts:
            self.jobs = with_distinct_names(list(self.jobs.values()))

    def _read(self, number: int, line: str) -> None:
        if line.startswith("#"):
            self.comments[number] = [line[1:]]
        elif len(line) > _MAX_LINE:
            raise NotImportable(f"the line has more than {_MAX_LINE:,} characters; move its text into a script")
        elif re.search("[\0\ud800-\udfff]", line):
            raise NotImportable("the line is not UTF-8 text")
        elif variable := syntax.parse_variable(line):
            self._assign(number, line, *variable)
        elif line:
            self._add_job(number, syntax.parse_entry(line, has_user=self._has_users))

    def _assign(self, number: int, line: str, name: str, value: str) -> None:
        if name == "LOGNAME":
            self._comment_out(number, line, "cron does not let a crontab change LOGNAME")
            return
        self._variables[name] = Assignment(name, value, number)
        self._unused[number] = line
        self._note(number, differences.variable_notes(name, value))

    def _add_job(self, number: int, entry: syntax.Entry) -> None:
        values = {name: each.value for name, each in self._variables.items()}
        refuse_further_fields(entry, values["PATH"])
        schedule = convert_times(entry.times)
        if entry.user is not None and entry.user != self._defaults.user:
            self._note(number, [differences.other_user_remedy(entry.user)])
            raise NotImportable(f"it runs as the user {entry.user}, not as {self._defaults.user}")
        if (zone := values.get("CRON_TZ") or self._defaults.zone) is None:
            raise NotImportable("this machine's time zone has no known name; set CRON_TZ above this line")
        if complaint := time_zone_complaint(zone):
            raise NotImportable(f"CRON_TZ: {complaint}")
        script = parse_script(entry.script)
        job = ImportedJob(
            line=number,
            shell=(values["SHELL"],),
            script=entry.script,
            stdin=entry.stdin,
            directory=values["HOME"],
            variables=tuple(self._variables.values()),
            schedule=schedule.text,
            zone=zone,
            forbids_overlap=find_lock(script) is Lock.SKIPS,
        )
        if self._adapts:
            job = adapt_job(job, self._defaults)
        _validate(job)
        self.jobs[job_name(entry.script, self.jobs)] = job
        for variable in job.variables:
            if variable.line is not None:
                self._unused.pop(variable.line, None)
        self._note(number, differences.time_notes(entry.times, schedule, zone))
        self._note(number, differences.command_notes(job, self._defaults))
        words = entry.script.split()
        if entry.user is None and len(words) > 1 and is_only_a_user(words[0], values["PATH"]):
            self._note(number, [f"{words[0]} is a user, not a program; for a crontab with a user column, add --system"])

    def _comment_out(self, number: int, line: str, reason: str) -> None:
        self.commented_out[number] = [f" Line {number}: {reason}", f" {line[:_MAX_LINE]}"]
        self._note(number, [reason])

    def _note(self, number: int, notes: Iterable[str]) -> None:
        self.notes += ((number, note) for note in notes)


def _validate(job: ImportedJob) -> None:
    """Refuse what a node would refuse, so that one line cannot make the whole configuration invalid."""
    variables = [{"name": each.name, "value": each.value} for each in job.variables]
    definition = {"Command": job.command, "WorkingDirectory": job.directory, "Environments": variables}
    text = json.dumps({"Configurations": {"job": definition}}, ensure_ascii=False)
    if problems := read_texts([ConfigurationText(text)]).problems:
        raise NotImportable(f"{problems[0].path.partition('.job.')[2]}: {problems[0].text}")
