"""The codes under which the history stores the status of a run."""

from slimjobs.core.node.history.store.schema import STATUS_CODES
from slimjobs.projections.history.views import HistoryStatus

RELEASED = ("Queued", "Pending", "Running", "Succeeded", "Failed", "ImagePullBackOff", "Deleted")


def test_released_codes_stay():
    assert [STATUS_CODES[status] for status in RELEASED] == list(range(len(RELEASED)))


def test_every_status_has_a_code_of_its_own():
    assert len({STATUS_CODES[status] for status in HistoryStatus}) == len(HistoryStatus)
