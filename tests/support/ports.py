"""Ports for the servers of tests.

A port is free until its server has started, and again while that restarts. So all test processes of a user, also those
of separate runs, reserve their ports in one file. The lock on its byte N reserves port N until the process ends.
"""

import fcntl
import itertools
import os
import random
import socket
import tempfile
from contextlib import contextmanager, suppress
from functools import cache

LOOPBACK = "127.0.0.1"
PORTS = range(11_000, 20_000)
"""Above the default ports of slimjobs and Kubernetes. Below those that `slimjobs bench` and the kernel pick."""

_candidates = itertools.cycle(random.SystemRandom().sample(PORTS, len(PORTS)))
_subnets = iter(range(1, 255))


@cache
def _reservations():
    path = os.path.join(tempfile.gettempdir(), f"slimjobs-test-ports-{os.getuid()}")
    return os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)


def _reserve(number):
    """Raises OSError if another process has this number."""
    fcntl.lockf(_reservations(), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, number)


def free_port():
    for port in itertools.islice(_candidates, len(PORTS)):
        with socket.socket() as probe, suppress(OSError):
            _reserve(port)
            probe.bind((LOOPBACK, port))
            return port
    raise AssertionError(f"all ports in {PORTS} are reserved or in use")


def free_ports(count):
    return [free_port() for _ in range(count)]


@cache
def loopback_subnet(_owner):
    """A number of a loopback subnet, for pods that listen on fixed ports. The same owner gets the same number."""
    for number in _subnets:
        with suppress(OSError):
            _reserve(number)
            return number
    raise AssertionError("all subnets are reserved")


@contextmanager
def unreserved_ports():
    """Lets one test at a time use ports outside `PORTS`: default ones, or those that `demo` and `bench` pick."""
    fcntl.lockf(_reservations(), fcntl.LOCK_EX, 1, 0)
    try:
        yield
    finally:
        fcntl.lockf(_reservations(), fcntl.LOCK_UN, 1, 0)
