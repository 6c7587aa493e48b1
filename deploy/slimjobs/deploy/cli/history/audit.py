"""`slimjobs audit`: the keys of archives, their verification, and proofs for single runs."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

import click
import msgspec

from slimjobs.core.audit.archive import keys as archive_keys
from slimjobs.core.audit.archive.errors import ArchiveError, ArchiveMismatch
from slimjobs.core.audit.archive.gaps import describe_period
from slimjobs.core.audit.archive.index.files import open_index_store
from slimjobs.core.audit.archive.index.verification import IndexComparison, VerifiedIndex
from slimjobs.core.audit.archive.parts import open_checkpoint
from slimjobs.core.audit.archive.proofs import job_of, prove_run, verify_proof
from slimjobs.core.audit.archive.stores import MAX_FILE_BYTES, open_store
from slimjobs.core.audit.archive.verification import LogComparison, VerifiedArchive, verify_archive
from slimjobs.core.audit.archive.view import find_index
from slimjobs.core.text_files import TextFileError, read_text_file
from slimjobs.deploy.cli.arguments.options import (
    ArchiveLocation,
    FileName,
    client_options,
    index_option,
    json_option,
    public_key_option,
    run_argument,
    split_name_and_id,
)
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.printing.summary import print_summary, quiet_option
from slimjobs.deploy.cli.reports.likely_commands import suggesting_ids
from slimjobs.deploy.cli.sources.archive_errors import archive_errors, warn
from slimjobs.deploy.cli.sources.candidates import ANY_RUN
from slimjobs.deploy.cli.sources.history_location import open_source
from slimjobs.deploy.cli.sources.offline import parse_job_name
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable, progress
from slimjobs.eventlog.events.archives import is_archive_id
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.plural import plural
from slimjobs.eventlog.storage.files import PRIVATE_FILE_MODE
from slimjobs.eventlog.utc import utc_offset_millis
lazy from slimjobs.deploy.cli.sources.archive import open_archive

_FILE = FileName(path_type=Path)


@click.group("audit")
def audit_group() -> None:
    """Make keys for archives, verify archives, and prove single runs."""


@audit_group.command("keygen")
@click.argument("file", type=_FILE)
@click.option(
    "--name", help=f"The key's name in signatures, such as example.com/jobs [{archive_keys.DEFAULT_KEY_NAME}]."
)
@click.option("--replaces", metavar="FILE", type=_FILE, help="Rotate this private key, and keep its digest key.")
def keygen(file: Path, name: str | None, replaces: Path | None) -> None:
    """Write a private key to FILE, and its public key to FILE.pub."""
    with archive_errors():
        earlier = None if replaces is None else archive_keys.read_signing_key(replaces)
        default_name = archive_keys.DEFAULT_KEY_NAME if earlier is None else earlier.public.name
        key = archive_keys.generate_key(default_name if name is None else name, earlier)
        key.save(file)
    print_stderr(f"slimjobs: wrote the private key to {file}, and this public key to {file}.pub")
    click.echo(str(key.public))


@audit_group.command("verify")
@click.argument("archive")
@click.option("--key", "--public-key", "key_file", required=True, type=_FILE, help="The public key.")
@click.option("--since", metavar="CHECKPOINT", type=_FILE, help="Also check that the archive extends this checkpoint.")
@click.option("--directory", type=_FILE, help="Also compare the log in this data directory with the archive.")
@click.option("--save", metavar="FILE", type=_FILE, help="Write the newest checkpoint, for a later --since.")
@index_option()
@json_option
@quiet_option
def verify(
    archive: str,
    key_file: Path,
    since: Path | None,
    directory: Path | None,
    save: Path | None,
    index: str | None,
    *,
    as_json: bool,
    quiet: bool,
) -> None:
    """Check an archive and its index, or a file from 'slimjobs audit prove'.

    Exits with 4 and names the first alteration, if there is one.
    """
    with archive_errors():
        keys, private = archive_keys.read_keys(key_file)
        if os.path.isfile(archive):  # otherwise, the archive's store reports any error
            if since or directory or save or index:
                raise click.UsageError("--since, --directory, --index and --save need an archive, not a proof.")
            _verify_proof(Path(archive), keys, as_json)
            return
        saved = None if since is None else open_checkpoint(_read(since), keys, str(since))
        log = None if directory is None else LogComparison(directory, private.digest_key if private else None)
        store = open_store(archive)
        found = find_index(store, open_index_store(archive, index), keys, warn)
        comparison = None if found is None else IndexComparison(found[0], found[1], keys)
        with progress("parts") as report:
            result = verify_archive(store, keys, saved, log, report, comparison)
        if index is not None and comparison is None:
            raise ArchiveError(f"the archive is intact, but {index} has no index of it")
        if save is not None:
            _write(save, result.checkpoint.encode(), replace=since is not None and save.resolve() == since.resolve())
    _warn_of_gaps(result, [] if comparison is None else comparison.result.signed_snapshots)
    if as_json:
        indexed = comparison and msgspec.to_builtins(comparison.result)
        compared = log and {"Records": log.records, "FirstIndex": log.first, "LastIndex": log.last}
        click.echo(json.dumps(msgspec.to_builtins(result) | {"Compared": compared, "Index": indexed}))
        _print_period(result, quiet=quiet)
        return
    click.echo(
        f"intact: {result.lines} {plural(result.lines, 'line')} in {result.parts} {plural(result.parts, 'part')}, "
        f"up to index {result.last_index} (archive {result.archive} of cluster {result.cluster})"
    )
    for first, last in result.gaps:
        click.echo(f"signed gap: the entries {first} to {last} were dropped before they were archived")
    if saved is not None:
        click.echo(f"it extends the saved checkpoint of {saved.size} {plural(saved.size, 'line')}")
    if log is not None:
        click.echo(
            f"the log in {directory} matches: {log.records} {plural(log.records, 'record')}, "
            f"from index {log.first} to {log.last}"
        )
    if comparison is not None:
        _print_index(comparison.result)
    _print_period(result, quiet=quiet)


def _print_period(result: VerifiedArchive, *, quiet: bool) -> None:
    if result.first_at is None or result.last_at is None:
        warn("the archive has no events")
    else:
        first, last = utc_offset_millis(result.first_at), utc_offset_millis(result.last_at)
        print_summary(f"the archive's first event is at {first}, and its last at {last}", quiet=quiet)


def _warn_of_gaps(result: VerifiedArchive, snapshots: list[int]) -> None:
    """Warn of each gap, with its period.

    Also warn of the entries after a gap that cannot be replayed, because none of `snapshots` lies between it and them.
    """
    for (first, last), times in zip(result.gaps, result.gap_times, strict=True):
        warn(f"the gap of the entries {first} to {last} is {describe_period(*times)}")
        next_gap = next((each for each, _ in result.gaps if each > last), sys.maxsize)
        resumes = min([next_gap, *(each for each in snapshots if each >= last)])
        if resumes > last + 1:
            end = "on" if resumes == sys.maxsize else f"to {resumes - 1}"
            warn(
                f"warning: no index with the snapshot after this gap was found, so the entries from {last + 1} {end} "
                "cannot be replayed, and their history is incomplete. Pass the index with --index or restore it, or "
                "run the archiver while a node still has that snapshot"
            )


# On stderr, since programs read the lines on stdout.
def _print_index(index: VerifiedIndex) -> None:
    warn(f"the index matches: {index.parts} parts and {index.recomputed_snapshots} snapshots were computed again")
    for each in index.signed_snapshots:
        warn(f"the snapshot at index {each} follows a gap, so only its signature was checked")


def _verify_proof(path: Path, keys: tuple[archive_keys.VerifierKey, ...], as_json: bool) -> None:
    proof, head = verify_proof(_read(path), keys, str(path))
    if (
        signer := archive_keys.open_note(proof.checkpoint.encode(), keys, str(path)).signer
    ) is not None and signer != keys[0]:
        print_stderr(f"slimjobs: signed by the replaced key {signer.label}; if that was stolen, ask for a new proof")
    if as_json:
        events = [json.loads(each.line) for each in proof.lines]
        click.echo(json.dumps({"Run": proof.run, "Origin": head.origin, "Lines": head.size, "Events": events}))
        return
    click.echo(
        printable(
            f"proven: {len(proof.lines)} {plural(len(proof.lines), 'event')} of run {proof.run} "
            f"{plural(len(proof.lines), 'is', 'are')} in the archive {head.origin}"
        )
    )
    for each in proof.lines:
        click.echo(printable(each.line))


@audit_group.command("prove")
@click.argument("archive")
@click.argument("run", metavar="[NAME/]ID")
@click.option("--output", "-o", metavar="FILE", type=_FILE, help="Write the proof to this new file [stdout].")
@index_option()
@public_key_option()
def prove(archive: str, run: str, output: Path | None, index: str | None, public_key: Path | None) -> None:
    """Write the events of one run, with proofs that they are in the archive.

    Whoever has the public key can check the result with 'slimjobs audit verify'.
    """
    location = ArchiveLocation(archive, index, public_key)
    with suggesting_ids(run=ANY_RUN, source=lambda: open_source("", location)):
        _prove(location, run_argument(run), output)


def _prove(location: ArchiveLocation, run: str, output: Path | None) -> None:
    name, run_id = split_name_and_id(run) if "/" in run else (None, run)
    expected_job = None if name is None else parse_job_name(name)
    if parse_run_id(run_id) is None:
        raise CommandError(ExitCode.USAGE, f"'{run}' is not a run id; 'slimjobs history --archive ARCHIVE' shows them")
    with open_archive(location) as view:
        proof = prove_run(view, run_id)
        if name is not None and (job := job_of(proof)) != expected_job:
            if job is not None:
                raise CommandError(ExitCode.FAILED, f"the run {run_id} belongs to the job '{job}', not to '{name}'")
            print_stderr("slimjobs: the archive lacks the start of this run, so the proof does not show its job")
        content = msgspec.json.encode(proof) + b"\n"
        if output is None:
            click.echo(content, nl=False)
        else:
            _write(output, content, mode=PRIVATE_FILE_MODE)
            print_stderr(f"slimjobs: wrote {len(proof.lines)} {plural(len(proof.lines), 'event')} to {output}")


@audit_group.command("forget")
@click.argument("archive", metavar="ID")
@client_options
def forget(archive: str, url: str, as_json: bool) -> None:
    """Stop keeping the cluster's log for an archive.

    The archive itself is not changed. If its archiver still runs, it registers again.
    """
    if not is_archive_id(archive):
        raise CommandError(ExitCode.USAGE, f"'{archive}' is not the id of an archive, which has 16 hexadecimal digits")
    result = connect(url).request("DELETE", f"/archives/{archive}").body
    if result["Through"] < 0:
        raise CommandError(ExitCode.FAILED, f"the cluster knows no archive {archive}")
    click.echo(json.dumps(result) if as_json else f"forgot archive {archive}, which was at index {result['Through']}")


def _read(path: Path) -> bytes:
    try:
        return read_text_file(path, MAX_FILE_BYTES)
    except TextFileError as error:
        raise ArchiveMismatch(f"cannot read {path}: {error}") from None


def _write(path: Path, content: bytes, *, replace: bool = False, mode: int = 0o666) -> None:
    target, is_created = Path(f"{path}.{os.getpid()}.tmp") if replace else path, False
    try:
        with open(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
            is_created = True
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        if replace:
            target.replace(path)
    except OSError as error:
        if is_created:
            target.unlink()
        raise ArchiveError(f"cannot create {path}: {error.strerror}") from None
