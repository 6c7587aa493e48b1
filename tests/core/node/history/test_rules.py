"""Which events the history shows."""

from contextlib import closing
from typing import get_args

from msgspec.structs import replace

from slimjobs.core.node.history.live import public_jobs
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.queues import QueueLimitChanged
from slimjobs.eventlog.events.record import Event
from slimjobs.projections.history.mapping import operation
from slimjobs.projections.history.rules import RULES
from slimjobs.projections.history.views import ChangeFilter, ChangeTopic
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory


def test_every_event_has_a_rule_or_is_left_out_on_purpose():
    assert RULES.keys() == set(get_args(Event)), "add a rule, or None, to RULES in projections/TOPIC/history.py"


def test_one_row_lists_an_operation_for_those_who_may_see_its_job(tmp_path, monkeypatch):
    monkeypatch.setitem(RULES, QueueLimitChanged, operation(ChangeTopic.QUEUE, "Throttled", name_field="job"))
    builder, of_queues = LogBuilder(), ChangeFilter(kind=ChangeTopic.QUEUE)
    builder.append((LevelRaised(2),))
    builder.configure({"fib": FIB, "secret": replace(FIB, visibility=Visibility.PRIVATE)})
    builder.append((QueueLimitChanged("fib", 1), QueueLimitChanged("secret", 1)))
    builder.configure({"fib": FIB, "secret": FIB})
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        with log.history() as history:
            assert [each.name for each in history.changes(of_queues, 10).value] == ["secret", "fib"]
        with log.history(scope=public_jobs(builder.state)) as history:
            (change,) = history.changes(of_queues, 10).value
    assert (change.name, change.job, change.action) == ("fib", "fib", "Throttled")
    assert {each.field: each.after for each in change.fields}["Limit"] == 1
