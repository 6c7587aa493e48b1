"""Runs in the guest, and executes the calls of `Guest`.

The console carries only the number of a call, since it stalls on long messages. The rest is in the shared folder.
"""

import http.client
import json
import os
import pwd
import subprocess
import tty
from contextlib import closing, suppress
from pathlib import Path

CALLS = Path("/shared/calls")


def sh(script):
    command = ["choom", "-n", "0", "--", "bash", "-o", "pipefail", "-ec", script]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return done.returncode, done.stdout.decode(errors="replace")


def connected():
    """A connection of the user `slimjobs`, if there is one. A node of that user trusts nobody else, not even root."""
    connection = http.client.HTTPConnection("127.0.0.1", 5000, timeout=120)
    with suppress(KeyError):
        os.seteuid(pwd.getpwnam("slimjobs").pw_uid)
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
