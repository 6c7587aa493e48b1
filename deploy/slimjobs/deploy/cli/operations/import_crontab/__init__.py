"""`slimjobs import crontab`: converts a crontab into a jobs configuration.

`syntax` and `times` read a line as Debian's cron does, and `core.configuration.shell` reads its command. `conversion`
makes jobs of the lines, `adaptation` changes them unless `--no-adapt` is given, and `differences` notes what will
differ. `yaml_text` prints the jobs.
`hidden_failures` finds in a line's `steps` where a failure gets lost, and `failure_edits` mends the simple cases.
Nothing here executes a command.
"""
