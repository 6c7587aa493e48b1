"""Keeps the faults of jobs that pass faults on from causing more of their runs.

    09:00  `dump` fails                      the webhook `pager` starts its job `page`
    09:01  `page` fails: PagerDuty is down   only the webhooks with a URL hear of that

A second receiving job does not get that fault either: if both fail, each would start the other. A node imports this
module only when a webhook has both `Job` and `Faults`.
"""

from __future__ import annotations

from functools import partial

from slimjobs.core.attention import AttentionKind
from slimjobs.core.configuration.document.receivers import relays
from slimjobs.core.decide.runs.receivers import definition_in_force
from slimjobs.core.machine.alerts.problems import alert_subject
from slimjobs.core.machine.alerts.sightings import AnyFault, fault_key
from slimjobs.core.machine.inputs import WebhooksLoaded
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.projections.state import State


class RelayFaults:
    """The faults that no webhook with `Job` gets: those of the `relays`, and of the webhooks that start them."""

    def __init__(self, state: State, loaded: WebhooksLoaded) -> None:
        self._jobs = relays(loaded.faults, partial(definition_in_force, state), loaded.jobs)
        webhooks = [name for name, job in loaded.jobs.items() if job in self._jobs]
        kinds = ProblemKind.WEBHOOK_SETUP, ProblemKind.WEBHOOK_DELIVERY, ProblemKind.RECEIVER_UNUSABLE
        subjects = (alert_subject(kind, name) for kind in kinds for name in webhooks)
        self._keys = {fault_key(AttentionKind.PROBLEM, "", subject) for subject in subjects}

    def __contains__(self, fault: AnyFault) -> bool:
        return fault.job in self._jobs or fault.key in self._keys
