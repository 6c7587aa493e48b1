"""The test job: a shell script that says when it is ready, and continues when the test releases it.

Its script has the command `hold [STEP]`, which does both, and returns the exit code that the test gives:

    job = HeldJob(tmp_path)
    command = job.command("trap 'hold cleanup; exit 0' TERM; echo working; hold")
    ...
    pid = job.ready()       # it has set its trap, and printed its line
    ...
    job.ready("cleanup")    # it has got SIGTERM
    job.release("cleanup")

To release runs one by one, name the step after them: `hold "$1"` or `hold $SLIMFAAS_JOB_ID`.
"""

import shlex
import tempfile
from pathlib import Path

from tests.support.processes import until

ENDLESS = ["/bin/sh", "-c", "exec sleep 86400"]
"""The command of a job that only occupies its slot until it is stopped. It ignores its arguments."""

# This is a file and not part of the command, where Kubernetes would replace `$$`. `sleep` runs in the foreground, so
# that no process is left when the script exits. Without the redirection, the shell would report its SIGTERM.
_HOLD = """
hold() {
    set -- FOLDER/"${1:-main}"
    echo $$ >> "$1.ready"
    until [ -e "$1.released" ]; do
        [ -d FOLDER ] || exit 125
        { sleep 0.05 || :; } 2>/dev/null
    done
    read -r hold_code < "$1.released"
    return "$hold_code"
}
"""


def held_command(script="hold"):
    """The command for a definition that several tests share. A run's first argument is the `argument` of its job."""
    return ["/bin/sh", "-c", f'. "$0"; {script}']


class HeldJob:
    """Keeps its files in a new folder in `directory`. A container sees that directory as `mounted_at`."""

    def __init__(self, directory, mounted_at=None):
        self._folder = Path(tempfile.mkdtemp(prefix="job-", dir=directory))
        self._folder.chmod(0o777)  # the job may run as another user
        seen = Path(mounted_at or directory, self._folder.name)
        (self._folder / "hold.sh").write_text(_HOLD.replace("FOLDER", shlex.quote(str(seen))))
        self.argument = str(seen / "hold.sh")

    def script(self, script="hold"):
        """This script, for a command that is a shell already."""
        return f". {shlex.quote(self.argument)}; {script}"

    def command(self, script="hold"):
        """The command that runs this script. A run's arguments are `$1` and so on."""
        return [*held_command(script), self.argument]

    def pids(self, step="main"):
        """The process of each attempt that has reached this step. An async test waits with `await until(job.pids)`."""
        file = self._folder / f"{step}.ready"
        return list(map(int, file.read_text().split())) if file.exists() else []

    def ready(self, step="main", *, times=1):
        """Wait until so many attempts have reached this step. Returns the process id of the last of them."""
        return until(lambda: self.pids(step)[times - 1 :], f"{times} attempts have reached the step {step}")[0]

    def release(self, step="main", *, code=0):
        """Let all attempts pass this step, also later ones."""
        (written := self._folder / f"{step}.written").write_text(f"{code}\n")
        written.rename(self._folder / f"{step}.released")
