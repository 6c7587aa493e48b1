"""Two archivers follow three nodes through leader kills and retention, and end with exactly the committed events."""

import json
import time
from contextlib import ExitStack

import pytest

from slimjobs.core.audit.archive.lines import record_lines
from slimjobs.core.audit.archive.sources import DirectorySource
from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.raft import EntryKind
from slimjobs.eventlog.storage.log_reader import read_log
from tests.core.audit.archive.support.archives import KEY, lines_of, verify
from tests.deploy.cluster.support.committed_log import CommittedLog
from tests.support.clusters import cluster
from tests.support.nodes import SLIMJOBS, slimjobs
from tests.support.processes import Process, environment

JOBS = {"job": {"Command": ["true"], "DependsOn": ["absent"]}}
RETENTION = {"SlimData__RetentionDays": f"{2 / 86_400:.8f}"}
SNAPSHOTS = {"SlimData__SnapshotIntervalEntries": "10"}


@pytest.mark.slow
def test_archive_survives_leader_kills_and_retention(tmp_path):
    directory, log = tmp_path / "archive", CommittedLog()
    KEY.save(tmp_path / "key")
    with cluster(tmp_path, JOBS, SNAPSHOTS) as nodes, ExitStack() as stack:
        urls = ",".join(member.url for member in nodes)
        command = ["archive", str(directory), "--key", str(tmp_path / "key"), "--url", urls]

        def follow():
            following = [*SLIMJOBS, *command, "--follow", "--interval", "1s"]
            return stack.enter_context(Process(following, tmp_path / "archivers.log", env=environment({})))

        def add_runs(count):
            for _ in range(count):
                nodes.trigger("job", "x")

        def copy_log():
            """The test keeps its own copy, and holds retention back like a second archive."""
            log.refresh(nodes)
            last = max(each.index for each in log.entries if each.kind is EntryKind.RECORD)
            assert nodes.request("PUT", f"/archives/{'0' * 16}", {"Through": last}).status == 200

        def first_indices():
            return [read_log(member.directory).start().first_index for member in nodes]

        copy_log()
        once = slimjobs(*command, "--json")
        assert once.returncode == 0, once.stderr
        # Retention begins only now that both archives hold it back. Otherwise it could drop the first entries.
        nodes.stop()
        for member in nodes:
            member.settings |= RETENTION
        nodes.start().ready()
        add_runs(25)

        archivers = [follow(), follow()]
        for _ in range(2):
            add_runs(15)
            copy_log()
            leader = nodes.leader()
            leader.kill()
            archivers[0].kill()
            archivers = [archivers[1], follow()]
            leader.start()
            nodes.ready()
        add_runs(25)
        copy_log()
        nodes.until(lambda: min(first_indices()) > 1, "every node has dropped history", 90)

        def is_at_rest():
            before = nodes.settle()
            time.sleep(2.5)  # two rounds of the archivers, which must write nothing
            last = json.loads(lines_of(directory)[-1]).get("index", 0)
            log.refresh(nodes)
            rest = [decode_record(each.payload) for each in log.entries[last:] if each.kind is EntryKind.RECORD]
            return before == len(log.entries) and all(type(each.events[0]) is ArchiveAdvanced for each in rest)

        nodes.until(is_at_rest, "all is archived, and the log has stopped growing", 90)
        for archiver in archivers:
            assert archiver.is_running
        # A slow archiver may report its position only now. Retention then logs more events, which it archives too.
        stack.close()
        nodes.settle()
        log.refresh(nodes)

    # The directory of one of several nodes shows only its snapshots to be committed.
    source = DirectorySource(nodes["node-0"].directory)
    source.refresh()
    stored = read_log(nodes["node-0"].directory).stat()
    assert source.committed == max(stored.snapshots)
    assert source.unconfirmed == stored.last_index - source.committed > 0
    offline = slimjobs("archive", str(tmp_path / "offline"), *command[2:4], "--directory", source.location)
    assert (
        f"{source.unconfirmed} later {plural(source.unconfirmed, 'entry is', 'entries are')} left out" in offline.stderr
    )

    result = verify(directory)
    records = [each for each in log.entries[: result.last_index] if each.kind is EntryKind.RECORD]
    expected = [
        line for each in records for line in record_lines(each.index, decode_record(each.payload), KEY.digest_key)
    ]
    assert (result.gaps, lines_of(directory)[1:]) == ([], expected)
