"""Runs in the guest, and executes the calls of `Guest`.

The console carries only the number of a call, since it stalls on long messages. The rest is in the shared folder.
"""

import http.client
import json
import os
import subprocess
import tty
from contextlib import closing
from pathlib import Path

CALLS = Path("/shared/calls")
PORT = 5000
LISTEN = "0A"


def sh(script):
    command = ["choom", "-n", "0", "--", "bash", "-o", "pipefail", "-ec", script]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return done.returncode, done.stdout.decode(errors="replace")


def listening_user():
    sockets = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
    return next((int(each[7]) for each in sockets if each[1].endswith(f":{PORT:04X}") and each[3] == LISTEN), 0)


def connected():
    """A connection of the node's own user. By default it trusts nobody else, not even root."""
    connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=120)
    os.seteuid(listening_user())
    try:
        connection.connect()
    finally:
        os.seteuid(0)
    return connection


def request(method, path, body):
    try:
        with closing(connected()) as connection:
            connection.request(method, path, body)
            response = connection.getresponse()
            headers = {name.lower(): value for name, value in response.getheaders()}
            return response.status, response.read().decode(errors="replace"), headers
    except (OSError, http.client.HTTPException) as error:
        return 0, repr(error), {}


def main():
    console = os.open("/dev/tty9", os.O_RDWR | os.O_NOCTTY)
    tty.setraw(console)
    os.write(console, b"\n")
    for number in map(int, os.fdopen(console)):
        name, *arguments = json.loads((CALLS / f"{number}.request").read_text())
        result = {"sh": sh, "request": request}[name](*arguments)
        (CALLS / f"{number}.response").write_text(json.dumps(result))
        os.write(console, b"\n")


if __name__ == "__main__":
    main()
