"""Checks that a what-if simulation with the recorded configuration reproduces a log."""

from slimjobs.core.audit.what_if.comparison import compare_period
from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.core.decide.decision import Limits
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.runs import RunAdmitted
from slimjobs.projections.fold import apply
from slimjobs.projections.state import State

END_OF_TIME = 1 << 60


def configuration_of(state):
    versions = (state.versions[number] for number in state.current.values())
    definitions = {
        each.name: DeclaredDefinition(source=each.source, definition=each.definition)
        for each in versions
        if each.source is not Source.ANNOTATION
    }
    schedules = {}
    for each in state.schedules.by_id.values():
        if each.source is Source.CONFIGURATION:
            schedules[each.job] = (*schedules.get(each.job, ()), each.plan)
    holds = tuple((pool, each.seconds) for pool, each in sorted(state.pool_holds.items()))
    return Configure(definitions, schedules, pools=tuple(state.declared_pools().items()), min_hold_seconds=holds)


def periods(records):
    """The bounds of the parts of a log with one configuration each, and that configuration."""
    state, start, current = State(), 0, None
    for number, (index, record) in enumerate(records):
        due_at, _ = state.schedules.next_due() or (END_OF_TIME, None)
        apply(state, index, b"", record)
        if state.configured and (configuration := configuration_of(state)) != current:
            if current is not None:
                # A what-if period has whole milliseconds, so it would fire what the log fires after this change.
                end = number
                while end > start and due_at <= record.at == records[end - 1][1].at:
                    end -= 1
                yield start, end, current
                start = number + 1
            current = configuration
    yield start, len(records), current


def admissions(events):
    return [event.run for event in events if type(event) is RunAdmitted]


def check_reproduced(records):
    """Returns the number of admissions that were compared."""
    compared = 0
    for start, end, configuration in periods(records):
        state, decided = State(), []
        for index, record in records[:start]:
            apply(state, index, b"", record)
        report = compare_period(
            state, records[start:end], configuration, Limits(), (0, END_OF_TIME), listener=decided.extend
        )
        recorded = admissions(event for _, record in records[start:end] for event in record.events)
        assert admissions(decided) == recorded
        for job in report.jobs:
            assert (job.simulated.admitted, job.simulated.peak_slots) == (
                job.recorded.admitted,
                job.recorded.peak_slots,
            )
            assert sum(job.simulated.skipped.values()) == sum(job.recorded.skipped.values())
        compared += len(recorded)
    return compared
