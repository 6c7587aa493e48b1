"""With the recorded configuration, a what-if reproduces what happened to schedules that were set by their alias."""

from itertools import permutations

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import RemoveSchedule, SetSchedule
from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, Scene, plan

EIGHT, NINE = plan("0 8 * * *", "old"), plan("0 9 * * *", "new")


def setting(alias, wanted, **fields):
    return SetSchedule(id_of_alias("dump", alias), "dump", wanted, internal=True, alias=alias, **fields)


def admissions_reproduced(scene):
    entries = (each for each in scene.world.disk.history.values() if each.kind is EntryKind.RECORD)
    return check_reproduced([(each.index, decode_record(each.payload)) for each in entries])


def test_times_of_a_paused_schedule_are_skipped_when_it_is_replaced():
    scene = Scene()
    scene.send(setting("acme", EIGHT, paused=True))
    scene.wait(2 * DAY)
    scene.send(setting("acme", NINE, paused=False))
    scene.wait(DAY)
    assert admissions_reproduced(scene) == 1


@pytest.mark.parametrize("wanted", [EIGHT, NINE])
@pytest.mark.parametrize(("first", "removed"), list(permutations("abc", 2)))
def test_schedule_that_is_set_at_its_time_fires_ahead_of_the_others(first, removed, wanted):
    scene = Scene([EIGHT], {"dump": replace(JOB, number_parallel_job=10)})
    for alias in "abc":
        scene.send(setting(alias, EIGHT))
    scene.world.now = replace(scene.world.now, wall_ms=scene.world.now.wall_ms + 1000 * 8 * HOUR)
    removal = RemoveSchedule("dump", id_of_alias("dump", removed), internal=True)
    scene.world.call_together([setting(first, wanted), removal])
    scene.wait(1)
    assert admissions_reproduced(scene) == 3


def test_start_end_and_extension_are_reproduced():
    scene = Scene(
        [replace(NINE, not_before="2023-11-16", not_after="2023-11-16")], {"dump": replace(JOB, number_parallel_job=10)}
    )
    scene.send(setting("acme", replace(EIGHT, not_after="2023-11-15")))
    scene.wait(3 * DAY)
    scene.send(setting("acme", replace(EIGHT, not_after="2023-11-18")))
    scene.wait(3 * DAY)
    assert admissions_reproduced(scene) == 3
