"""Which texts are aliases, and which ids they stand for."""

import base64
import hashlib

import pytest

from slimjobs.eventlog.events.aliases import id_of_alias, is_alias, parse_schedule
from slimjobs.eventlog.events.schedules import schedule_id_text


@pytest.mark.parametrize("text", ["a", "17", "ada+1@example.org", "urn:A_b-c", "x" * 128, "A" * 16, "a" * 15 + "1"])
def test_valid_aliases(text):
    assert is_alias(text)


@pytest.mark.parametrize(
    "text", ["", "-a", ".", "..", "a/b", "a b", "é", "a\n", "x" * 129, "a" * 16, "customernumber22"]
)
def test_invalid_aliases(text):
    assert not is_alias(text)


def test_id_is_the_stored_hash_of_job_and_alias():
    digest = hashlib.blake2b(b"report/customer-17", digest_size=10, person=b"alias").digest()
    text = base64.b32encode(digest).decode().lower()
    assert schedule_id_text(id_of_alias("report", "customer-17")) == text
    assert parse_schedule("report", "customer-17") == parse_schedule("other", text) == digest
    assert len({id_of_alias(job, alias) for job in ("ab", "abc") for alias in ("cd", "d", "D")}) == 6
