"""Proofs that the lines of one run are in an archive. They can be checked with the public key alone.

A proof must not reveal other runs. Most events that name one have an extra line for it (see `lines`). Two name it in
the run's own line, which is signed and cannot change, so the proof leaves that line out.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Final

import msgspec

from slimjobs.core.audit.archive.errors import ArchiveAltered, ArchiveError
from slimjobs.core.audit.archive.index.entries import LineKeys
from slimjobs.core.audit.archive.index.tree import PartSpan
from slimjobs.core.audit.archive.keys import VerifierKey, from_base64, to_base64
from slimjobs.core.audit.archive.merkle import InclusionProver, is_included, leaf_hash, sized_subtrees
from slimjobs.core.audit.archive.parts import TreeHead, open_checkpoint
from slimjobs.core.audit.archive.view import ArchiveView
from slimjobs.core.json.nesting import decode_json

PROOF_FORMAT: Final = "slimjobs-proof-1"


class ProvenLine(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A line, its number in the tree from 0, and its audit path in base64."""

    leaf: int
    line: str
    path: list[str]


class RunProof(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The content of a proof file."""

    format: str
    run: str
    checkpoint: str
    lines: list[ProvenLine]


class _RunLine(msgspec.Struct):
    run: str | None = None
    job: str | None = None
    by_id: str | None = None
    """In `FailureUnlisted`: a run with the same work, which may be this one."""
    notification: str | None = None
    """In `NotificationDelivered`: if the receiver is a job, the id of its run, which the same record enqueues."""


def prove_run(view: ArchiveView, run: str) -> RunProof:
    """The proof for a run, against the newest checkpoint. Raises `ArchiveError`."""
    candidates = view.parts_that_mention([run], view.parts_that_enqueue([run]))
    naming = [number for number in candidates if any(line.run == run for line in view.part(number).keys)]
    prover, lines = InclusionProver(), list[bytes]()

    def append(span: PartSpan) -> None:
        if not span.subtrees:
            part = view.part(span.first_part)
            for line, keys in zip(*part, strict=True):
                is_chosen = keys.run == run and not _names_another_run(line, part.keys)
                prover.append(leaf_hash(line), chosen=is_chosen)
                if is_chosen:
                    lines.append(line)
        elif any(span.first_part <= number <= span.last_part for number in naming):
            for child in view.tree.node(span).children:
                append(child)
        else:
            for size, root in sized_subtrees(span.first_line, span.size, span.subtrees):
                prover.append_subtree(size, root)

    for span in view.tree.roots:
        append(span)
    if not lines:
        raise ArchiveError(f"the archive {view.location} has no run {run}")
    proven = [
        ProvenLine(number, line.decode(), list(map(to_base64, path)))
        for (number, path), line in zip(prover.finish().items(), lines, strict=True)
    ]
    return RunProof(PROOF_FORMAT, run, view.checkpoint.decode(), proven)


def _names_another_run(line: bytes, part: Sequence[LineKeys]) -> bool:
    fields = decode_json(line, _RunLine)
    if fields.notification is not None:
        return any(each.run == fields.notification for each in part)
    return fields.by_id not in (None, fields.run)


def job_of(proof: RunProof) -> str | None:
    """The job of a proof's run; None if the lines that name it fell into a gap."""
    return next(filter(None, (msgspec.json.decode(each.line, type=_RunLine).job for each in proof.lines)), None)


def verify_proof(content: bytes, keys: Sequence[VerifierKey], name: str) -> tuple[RunProof, TreeHead]:
    """Check the proof file of this name. Raises `ArchiveAltered`."""
    try:
        proof = decode_json(content, RunProof)
        json.loads(content, object_pairs_hook=_refuse_repeated_keys)
        paths = [list(map(from_base64, each.path)) for each in proof.lines]
    except (msgspec.DecodeError, ValueError) as error:
        raise ArchiveAltered(f"{name} is not a proof, or it is damaged: {error}") from None
    if proof.format != PROOF_FORMAT or not proof.lines or not proof.run:
        raise ArchiveAltered(f"{name} is not a proof of the format {PROOF_FORMAT}, or it is empty")
    head = open_checkpoint(proof.checkpoint.encode(), keys, f"the checkpoint in {name}")
    previous = -1
    for number, (each, path) in enumerate(zip(proof.lines, paths, strict=True), 1):
        line = each.line.encode()
        if not is_included(leaf_hash(line), each.leaf, path, head.size, head.root):
            raise ArchiveAltered(f"{name}, event {number}: it is not in the signed archive, or its proof was changed")
        if _run_of(line) != proof.run:
            raise ArchiveAltered(f"{name}, event {number}: it is not about the run {proof.run}")
        if each.leaf <= previous:
            raise ArchiveAltered(f"{name}, event {number}: it is repeated or out of order")
        previous = each.leaf
    return proof, head


# Only the last value would be checked, while a person or another parser may read the first.
def _refuse_repeated_keys(members: list[tuple[str, object]]) -> None:
    if len(dict(members)) < len(members):
        raise ValueError("an object has a key twice")


def _run_of(line: bytes) -> str | None:
    return msgspec.json.decode(line, type=_RunLine).run
