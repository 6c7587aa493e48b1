"""Gives a node a made-up past, by appending records to its log while it is stopped."""

import json
import random
import secrets
import time
from contextlib import contextmanager

from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Record, decode_record, encode_record
from slimjobs.eventlog.events.schedules import ScheduleFired
from slimjobs.eventlog.raft.types import Entry, EntryKind
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.store import Storage
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import restore
from tests.support.clocks import shifted_clock
from tests.support.nodes import Node

SECOND, MINUTE, HOUR, DAY = 1000, 60_000, 3_600_000, 86_400_000
START_MS = 1_768_313_100_000
"""The node's clock starts at 2026-01-13 14:05 UTC. So its history is always the same, and no schedule is due soon."""
TOKEN = "showcase-token-0123456789abcdefghij"
TRIGGER_TOKEN = "deployer-token-0123456789abcdefghij"


class Past:
    """The records of runs that have ended and expired."""

    def __init__(self, state, jobs):
        self.state, self.records, self.random = state, [], random.Random(7)
        self._free_at = {job: [0] * each.get("NumberParallelJob", 1) for job, each in jobs.items()}

    def add(self, at, *events, actor=None):
        cause = "orchestrator" if actor is None else actor.kind.lower()
        self.records.append(Record(at, cause, events, ((0, actor),) if actor else ()))

    def run(self, job, at, args, actor, took, *, errors=(), pull_ms=0, period=HOUR, spread=0.4):
        """Add a run. Those of one job must come in the order of their triggers.

        `errors` has the output of each attempt of a run that fails. `period` is that of the actor's schedule.
        An attempt takes up to the share `spread` more or less than `took`.
        """
        run, slots = self.random.randbytes(run_events.RUN_ID_BYTES), self._free_at[job]
        fired = [ScheduleFired(actor.schedule, actor.instant, run, actor.instant + period)] if actor.schedule else []
        enqueued = run_events.RunEnqueued(run, job, self.state.current[job], Overrides(args=args))
        self.add(at, enqueued, *fired, actor=actor)
        at = max(at, slots.pop(slots.index(min(slots))))
        self.add(at, run_events.RunAdmitted(run), run_events.RunBound(run, self.random.randbytes(8).hex()))
        if pull_ms:
            self.add(at + SECOND, run_events.ImageNotPulled(run, "ErrImagePull: the registry did not respond"))
            self.add(at := at + pull_ms, run_events.ImageWaitEnded(run))
        for attempt in range(1, max(1, len(errors)) + 1):
            at += self.random.randint(900, 2500) if attempt == 1 else 10 * SECOND
            self.add(at, run_events.AttemptStarted(run, attempt, at))
            at += int(took * self.random.uniform(1 - spread, 1 + spread))
            self.add(at, run_events.AttemptEnded(run, attempt, at, *((3, "Error") if errors else (0, "Completed"))))
            if errors:
                self.add(at, run_events.OutputKept(run, job, attempt, errors[attempt - 1]))
        last = "the only attempt" if len(errors) == 1 else f"attempt {len(errors)}"
        detail = f"{last} failed: Error with exit code 3"
        self.add(
            at, run_events.RunFailed(run, "BackoffLimitExceeded", detail) if errors else run_events.RunSucceeded(run)
        )
        self.add(at + MINUTE, run_events.RunsExpired((run,)))
        slots.append(at)
        return run_events.run_id_text(run)


@contextmanager
def made_up_past(directory, configuration, began_ms):
    """Found a node with this configuration at that time. What the block adds to the `Past` is appended to its log."""
    (directory / "tokens").write_text(f"on-call:{TOKEN}\ndeployer:{TRIGGER_TOKEN} trigger\n")
    with node_at(directory, configuration, began_ms) as founder:
        founder.ready(900).stop()
    storage = Storage.open(DirectoryOnDisk(directory / "data"), secrets.token_hex(16))
    try:
        state = restore(storage.snapshot_frames())
        for entry in storage.entries(max(storage.first_index, state.index + 1)):
            if entry.kind is EntryKind.RECORD:
                apply(state, entry.index, entry.payload, decode_record(entry.payload))
        past, term = Past(state, configuration["Configurations"]), storage.hard_state.term
        yield past
        for record in sorted(past.records, key=lambda each: each.at):
            storage.append(None, [Entry(storage.last_index + 1, term, EntryKind.RECORD, encode_record(record))])
        storage.sync()
    finally:
        storage.close()


def node_at(directory, configuration, at_ms, **settings):
    """Callers of this node are external unless they send `TOKEN`, as its own `request` does."""
    (directory / "jobs.json").write_text(json.dumps(configuration))
    node = Node(
        {
            "SlimData__Directory": str(directory / "data"),
            "SlimData__Name": "slimfaas-0",
            "SlimFaas__AccessTokenFile": str(directory / "tokens"),
            "SlimFaas__TrustedNetworks": "192.0.2.0/24",
            "SlimFaas__JobsConfigurationFile": str(directory / "jobs.json"),
            **shifted_clock(at_ms / SECOND - time.time()),
            **settings,
        }
    )
    node.headers = {"Authorization": f"Bearer {TOKEN}"}
    return node
