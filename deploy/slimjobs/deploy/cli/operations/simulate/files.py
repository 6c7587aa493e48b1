"""Reads the files of `slimjobs simulate`: a jobs configuration, Kubernetes manifests, or both."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.configuration.document.jobs import EMPTY, Configuration, read_texts
from slimjobs.core.node.configuration.files import display_name
from slimjobs.core.orchestrators.kubernetes.discovery.cron_job_annotations import ADOPTS
from slimjobs.core.ports import FoundDefinition
from slimjobs.deploy.cli.arguments.configuration import is_manifest, parse_argument, print_advice, read_argument
from slimjobs.deploy.cli.arguments.manifest_check import VARIABLE, ManifestCheck
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr

_SETTINGS: Final = ("slimfaas__jobdefaulttimezone", "slimfaas__orchestrator", "slimfaas__maxqueued")
"""Prefixes of the settings to copy from a container. Other settings may be invalid outside its pod."""


class SimulatedFiles(NamedTuple):
    """What the files declare for one service."""

    configuration: Configuration
    cron_jobs: tuple[FoundDefinition, ...]
    settings: Mapping[str, str]

    def with_all_jobs(self) -> Configuration:
        """The configuration with the definitions of the CronJobs, to look up names."""
        declared = {each.name: each.definition for each in self.cron_jobs if each.definition is not None}
        return msgspec.structs.replace(self.configuration, definitions={**declared, **self.configuration.definitions})


def read_files(files: Sequence[Path]) -> SimulatedFiles:
    """Prints the warnings about manifests, since they name what was left out. Raises `CommandError`."""
    configurations, manifests = [], ManifestCheck()
    for file in files:
        texts = read_argument(file)
        if not os.path.isdir(file) and is_manifest(texts[0]) and read_texts(texts).configuration is None:
            manifests.add(texts[0].decoded(), display_name(file))
        else:
            configurations.append((display_name(file), parse_argument(file, texts)))
    manifests.finish()
    print_advice(manifests.advice)
    for warning in manifests.warnings:
        print_stderr(f"slimjobs: warning: {warning.text}")
    if manifests.problems:
        raise CommandError(ExitCode.USAGE, *manifests.problems)
    configurations += manifests.configurations
    if not configurations and not manifests.cron_jobs:
        text = f'nothing to simulate: found no {VARIABLE}, and no CronJob with SlimFaas/Job: "true"'
        raise CommandError(ExitCode.USAGE, text)
    configuration = configurations[0][1] if configurations else EMPTY
    if any(other != configuration for _, other in configurations):
        places = "; ".join(place for place, _ in configurations)
        raise CommandError(ExitCode.USAGE, f"a service has one configuration, but there are several: {places}")
    cron_jobs: dict[str, FoundDefinition] = {}
    for place, cron_job in manifests.cron_jobs:
        if cron_jobs.setdefault(cron_job.name, cron_job) != cron_job:
            raise CommandError(ExitCode.USAGE, f"{place}: another CronJob has the same name")
    unscheduled = [
        name for name, each in cron_jobs.items() if not (each.schedules or configuration.schedules.get(name))
    ]
    if unscheduled:
        reason = f'the spec.schedule of a CronJob applies only with the annotation {ADOPTS}: "true"'
        print_stderr(f"slimjobs: no schedule starts {', '.join(unscheduled)}: {reason}")
    settings = {key: value for key, value in manifests.settings.items() if key.startswith(_SETTINGS)}
    return SimulatedFiles(configuration, tuple(cron_jobs.values()), settings)
