"""Cron: when a schedule is due.

Reading order: `grammar` (an expression as numbers), `zones` (time zones), `instants` (when it is due).
"""

from slimjobs.core.configuration.cron.grammar import FIELDS, MACROS, CronError, CronExpression, NeverDue, parse_cron
from slimjobs.core.configuration.cron.instants import Timetable
from slimjobs.core.configuration.cron.zones import is_time_zone, time_zone_complaint

__all__ = [
    "FIELDS",
    "MACROS",
    "CronError",
    "CronExpression",
    "NeverDue",
    "Timetable",
    "is_time_zone",
    "parse_cron",
    "time_zone_complaint",
]
