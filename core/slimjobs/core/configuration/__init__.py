"""Reads jobs, schedules and settings from text, and renders jobs as JSON again.

Reading returns either the result or all errors, each with its location. Only `source` and `access_tokens` (files)
and `host` (the machine) do I/O. This module exports nothing, so that importing `quantities` does not load the rest.

Reading order: `characters`; `json_tree`, which the parsers `strict_json` (with `json_comments`) and `relaxed_json`
build; `readers`, with `nearest` and `command_lines` for its advice; `resources` and `environments` (values);
`job_fields` (the table of a job's fields) and `rendering`; `definitions`, `schedules`, `services`, `webhooks` and
`jobs` (the whole configuration); `job_warnings`; `source`. For a node's settings: `settings`, `setting_types`,
`earlier_variables`, `host`, `access_tokens`.
"""
