"""Checks what a trigger or schedule may override of its definition. Pure, and independent of the state.

Reading order: `checks` (rules for all callers), `violations` (the errors), `images`, `external` (further rules for
external callers), which uses `references` and `unsafe_variables`.
"""
