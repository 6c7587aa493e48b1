"""Checks what a trigger or schedule may override of its job's definition. Pure, and independent of the state.

An operator writes the definition, but any caller of the job may send overrides, so the definition sets their bounds:
the allowed `images`, a ceiling for each resource, and the Secrets that variables may refer to. `checks.check` applies
these rules to all callers. `external` adds those for external callers, who must not use a variable to expose a Secret
(`references`) or to make the program load other code (`unsafe_variables`).
`parameters` checks the inputs that the job declares.

Each broken rule gives a `FieldError`, worded in `violations`. It is either *invalid* (400) or *forbidden* (403).
"""
