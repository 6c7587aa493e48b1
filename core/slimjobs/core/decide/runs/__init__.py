"""Decisions about a run, from its trigger to its expiry. Pure, like all of `decide`.

Reading order: `trigger`, `idempotency`, `admission`, `observation`, `deletion`, `deadlines`.
"""
