"""Ports, and the arguments of a control plane's components. Nothing is started here."""

from __future__ import annotations

import socket
from pathlib import Path

from tests.cluster.components import free_ports
from tests.cluster.control_plane import IMAGES, Layout, commands

LAYOUT = Layout(Path("/place"), 6443, 2379, 2380, 2, IMAGES)


def test_listening_port_is_not_free() -> None:
    (port,) = free_ports(1)
    with socket.create_server(("127.0.0.1", port)):
        assert port not in free_ports(12_000)


def test_free_ports_are_distinct() -> None:
    assert len(set(free_ports(6))) == 6


def test_components_start_in_dependency_order() -> None:
    parts = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "node-0", "node-1"]
    assert list(commands(LAYOUT)) == parts
