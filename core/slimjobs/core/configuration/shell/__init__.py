"""Reads the shell script in a command, for the advice of `slimjobs check` and for the import of a crontab.

`script` splits it into commands, `exit_codes` finds those whose exit code misleads, and `pipefail` decides where that
option helps. Nothing here executes a command.
"""
