"""The fields of a job. The table in `job_fields` gives each its key and its reader, and `rendering` writes them.

The other modules read the fields whose values have a structure of their own.
"""
