"""Prints what `user_mismatch` says about connections over addresses that are not loopback: namespaces.py SEARCH

It must run as root in a network namespace of its own. It makes a second namespace, and joins both with a veth pair.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import trio

from slimjobs.eventlog.transport import socket_owners
from slimjobs.eventlog.transport.same_user import user_mismatch
from tests.eventlog.transport.support.users import AS_OTHER_USER, SEARCHES
from tests.timing import HANG_SECONDS

CLIENT = """
import socket, sys
connection = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET)
if sys.argv[4] == "is a mesh":  # like Istio's ztunnel, which delivers from inside the pod with the caller's address
    connection.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
connection.bind((sys.argv[3], 0))
connection.connect((sys.argv[1], int(sys.argv[2])))
if sys.argv[4] != "closes":
    connection.recv(1)
"""
CASES = {
    "own address": ("10.9.0.1", "10.9.0.1", "stays"),
    "second own address, closed": ("10.9.0.1", "10.9.0.3", "closes"),
    "own IPv6 address, closed": ("fd09::1", "fd09::1", "closes"),
    "other namespace": ("10.9.0.1", "10.9.0.2", "stays"),
    "other namespace, IPv6": ("fd09::1", "fd09::2", "stays"),
    "mesh": ("10.9.0.1", "10.9.0.2", "is a mesh"),
    "mesh, IPv6": ("fd09::1", "fd09::2", "is a mesh"),
}
AS_MESH = tuple(each.replace("+dac_override", "+dac_override,+net_admin") for each in AS_OTHER_USER)


def ip(*commands, launcher=()):
    subprocess.run([*launcher, "ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


async def verdict(launcher, host, source, manner):
    (listener,) = await trio.open_tcp_listeners(0, host=host)
    port = str(listener.socket.getsockname()[1])
    user = AS_OTHER_USER
    if manner == "is a mesh":
        user = AS_MESH
        family = "-6" if ":" in host else "-4"
        for words in ("route add local default dev lo table 100", f"rule add ipproto tcp sport {port} lookup 100"):
            await trio.run_process(["ip", family, *words.split()])  # the replies go to the mesh
    command = [*launcher, *user, sys.executable, "-c", CLIENT, host, port, source, manner]
    async with listener, trio.open_nursery() as nursery:
        nursery.start_soon(trio.run_process, command)
        async with await listener.accept() as stream:
            if manner == "closes":
                await stream.receive_some()
            try:
                return await user_mismatch(stream, HANG_SECONDS)
            except OSError as error:
                return str(error)


def main():
    socket_owners._working_search = lambda: SEARCHES[sys.argv[1]]
    for family in ("ipv4", "ipv6"):  # as on the hosts of a load balancer
        Path(f"/proc/sys/net/{family}/ip_nonlocal_bind").write_text("1")
    holds = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
    with subprocess.Popen(holds, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        holder.stdout.readline()
        far = ["nsenter", f"--net=/proc/{holder.pid}/ns/net"]
        ip(
            "link set lo up",
            f"link add near type veth peer name far netns {holder.pid}",
            *(f"address add {each} dev near" for each in ("10.9.0.1/24", "10.9.0.3/24", "fd09::1/64 nodad")),
            "link set near up",
        )
        ip("address add 10.9.0.2/24 dev far", "address add fd09::2/64 nodad dev far", "link set far up", launcher=far)
        found = {name: trio.run(verdict, far if "namespace" in name else (), *case) for name, case in CASES.items()}
    json.dump(found, sys.stdout)


if __name__ == "__main__":
    assert os.readlink("/proc/self/ns/net") != os.readlink(f"/proc/{os.getppid()}/ns/net")
    main()
