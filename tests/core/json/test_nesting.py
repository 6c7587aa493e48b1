"""No parser gets JSON from outside that nests deeply, since the stack that it fills would stay in the node's memory."""

import json
import sys
import threading
from base64 import urlsafe_b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from slimjobs.core.audit.archive import parts, proofs
from slimjobs.core.audit.archive.errors import ArchiveError
from slimjobs.core.audit.archive.index import entries, files
from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.configuration.fields.job_fields import JOB_FIELDS
from slimjobs.core.json import nesting
from slimjobs.core.json.nesting import MAX_NESTING, NestedTooDeeply, check_nesting, cut_where_too_deep
from slimjobs.core.json.pointers import select
from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.core.json.strict import parse_body
from slimjobs.core.node.backups.document import UnusableBackup
from slimjobs.core.node.backups.reading import read_any
from slimjobs.core.orchestrators.kubernetes.callers.tokens import claims_of
from slimjobs.core.orchestrators.kubernetes.discovery import cron_jobs
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.triggers.trigger_bodies import read_batch

DEEP = b'{"x":' + b"[" * 60_000
TEXTS = st.text('[]{}"\\a', max_size=6)
VALUES = st.recursive(TEXTS, lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXTS, inner, max_size=3))
ANNOTATED = next(field for field in JOB_FIELDS if field.key == "Parameters")

READERS = {
    "body": lambda: parse_body(DEEP),
    "body with a comment": lambda: parse_body(b'/* " */' + DEEP),
    "batch with CR": lambda: read_batch(DEEP + b"}\r{"),
    "hook": lambda: select(DEEP, ["/a"]),
    "configuration": lambda: ConfigurationText(DEEP).parse(),
    "YAML": lambda: ConfigurationText(b"a: " + DEEP, may_be_yaml=True).parse(),
    "annotation": lambda: cron_jobs._from_annotation(ANNOTATED, {ANNOTATED.cron_job: DEEP.decode()}),
    "token": lambda: claims_of(f"a.{urlsafe_b64encode(DEEP).decode()}.c"),
    "backup": lambda: read_any(DEEP, 0),
    "backup of SlimFaas": lambda: read_any(b'{"Hashsets":{},"x":' + DEEP, 0),
    "proof": lambda: proofs.verify_proof(DEEP, [], "proof"),
    "archive's line": lambda: parts.index_of(DEEP),
    "archive's own line": lambda: parts.metadata_line(DEEP),
    "keys of a line": lambda: entries.keys_of([DEEP]),
    "archive's index": lambda: files.decode_object(DEEP, dict),
}


def depth_of(value):
    if isinstance(value, str):
        return 0
    return 1 + max(map(depth_of, value.values() if isinstance(value, dict) else value), default=0)


@given(VALUES, st.integers(1, 9))
def test_only_brackets_outside_strings_count_wherever_a_chunk_ends(value, chunk_bytes):
    text = json.dumps([value, value]).encode()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(nesting, "_CHUNK_BYTES", chunk_bytes)
        patch.setattr(nesting, "MAX_NESTING", depth_of(value) + 1)
        check_nesting(text)
        with pytest.raises(NestedTooDeeply):
            check_nesting(b"[%b]" % text)


def test_hook_takes_a_body_at_the_limit():
    body = b'{"a":1,"b":%b}' % (b"[" * (MAX_NESTING - 1) + b"]" * (MAX_NESTING - 1))
    assert bytes(select(body, ["/a"])["/a"]) == b"1"
    with pytest.raises(ValueError, match="nested too deeply"):
        select(b"[%b]" % body, ["/0/a"])


def test_brackets_in_a_comment_do_not_count():
    text = b"// %b\n[]" % (b"[" * 1000)
    assert parse_body(text) == []
    assert RelaxedDocument(text).problems == []


def test_text_is_cut_after_the_first_bracket_that_is_too_deep():
    assert cut_where_too_deep(b'["[",' + b"[" * 1000) == b'["[",' + b"[" * MAX_NESTING


def test_earlier_syntax_error_of_a_configuration_is_reported():
    [problem] = RelaxedDocument(b"[]]" + b"[" * 1000).problems
    assert problem.column == 3


@pytest.mark.parametrize("reader", READERS)
def test_deep_text_does_not_fill_a_small_stack(reader):
    raised = set()

    def note_exceptions(frame, event, argument):
        if event == "exception":
            raised.add(argument[0])
        return note_exceptions

    def read():
        sys.settrace(note_exceptions)
        with suppress(ValueError, BadBody, UnusableBackup, ArchiveError):
            READERS[reader]()

    previous = threading.stack_size(512 << 10)
    try:
        with ThreadPoolExecutor(1) as thread:
            thread.submit(read).result()
    finally:
        threading.stack_size(previous)
    assert RecursionError not in raised
