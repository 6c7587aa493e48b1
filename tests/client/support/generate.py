"""Writes the client's package `blocking` from `asynchronous`: `python -m tests.client.support.generate`."""

import re
import subprocess
import sys
from pathlib import Path

CLIENT = Path(__file__).resolve().parents[3] / "deploy/slimjobs/client"
WRITTEN_BY_HAND = {"__init__.py", "connection.py", "runtime.py"}
HEADER = "# Generated from ../asynchronous/{} by `python -m tests.client.support.generate`. Do not edit.\n"

REPLACEMENTS = {
    r"\(await (self\.[\w.]+\(.*\))\)\.": r"\1.",
    r"\b(async|await) ": "",
    r"\bAsyncGenerator\[(.+?), None\]": r"Generator[\1, None, None]",
    r"\bAwaitable\[(\w+)\]": r"\1",
    r"\bAsync(?=[A-Z])": "",
    r"\ba(close|closing|next)\b": r"\1",
    r"\basynccontextmanager\b": "contextmanager",
    r"\benter_async_context\b": "enter_context",
    r"\bpush_async_callback\b": "callback",
}


def generated_files():
    """The text of each generated file, by its path."""
    sources = (each for each in (CLIENT / "asynchronous").glob("*.py") if each.name not in WRITTEN_BY_HAND)
    return {CLIENT / "blocking" / each.name: _blocking_text(each) for each in sources}


def _blocking_text(source):
    text = HEADER.format(source.name) + source.read_text("utf-8")
    for pattern, replacement in REPLACEMENTS.items():
        text = re.sub(pattern, replacement, text)
    # Ruff tidies the imports, and writes `yield from` and the like, which have no async form.
    for arguments in (["check", "--fix-only", "--unsafe-fixes", "--select=I,F401,UP028,C416,SIM117"], ["format"]):
        command = [Path(sys.executable).with_name("ruff"), *arguments, "--stdin-filename", source]
        text = subprocess.run(command, input=text, capture_output=True, encoding="utf-8", check=True).stdout
    return text


if __name__ == "__main__":
    for path, text in generated_files().items():
        path.write_text(text, "utf-8")
