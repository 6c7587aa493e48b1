"""The bodies of the REST API: `requests` reads them, and `responses` renders them.

The fields of a job are not listed here. Both modules take them from the table in `core.configuration.job_fields`.
"""
