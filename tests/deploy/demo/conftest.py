"""Fixtures for `demo` and `bench`, which pick their own ports."""

import pytest

from tests.support.ports import unreserved_ports


@pytest.fixture
def own_ports():
    with unreserved_ports():
        yield
