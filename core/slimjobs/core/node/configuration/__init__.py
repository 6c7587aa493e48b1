"""Brings the jobs configuration from a variable, a file or a folder into the log.

`core.configuration` parses the text, and this package does the I/O around it. If a reload is invalid or does not fit
into memory, the previous configuration stays in force.

- `files` loads a JSON file, a YAML file, or a folder of them.
- `source` knows where the configuration comes from, and notices when it has changed.
- `folder_watch` tells `source` when a large folder must be read again.
- `memory` keeps the reading within the node's memory budget.
- `task` proposes the configuration to the log, at the start and after each change.

Commands such as `slimjobs check` also use `files` and `source`, so these import neither trio nor the program.
"""
