"""Nomad is only started where loopback is the only network."""

import socket

import pytest

from tests.bench.loopback_only import require_loopback_only
from tests.bench.nomad import Nomad


def test_only_loopback_is_accepted(monkeypatch):
    interfaces = [(1, "lo")]
    monkeypatch.setattr(socket, "if_nameindex", lambda: interfaces)
    require_loopback_only()
    interfaces.append((2, "eth0"))
    with pytest.raises(RuntimeError, match="there is also eth0"):
        require_loopback_only()


@pytest.mark.parametrize("start", [Nomad.accepting, Nomad.running])
def test_nomad_refuses_another_interface(start, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))  # even a broken check finds no program to start
    monkeypatch.setattr(socket, "if_nameindex", lambda: [(1, "lo"), (2, "eth0")])
    with pytest.raises(RuntimeError, match="only loopback"), start(Nomad(tmp_path)):
        pass
    assert not list(tmp_path.iterdir())
