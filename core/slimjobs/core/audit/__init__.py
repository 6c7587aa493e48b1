"""Offline audits: compute what should have happened, and compare it with the log.

They take records as input and do no I/O. `schedules` backs `slimjobs schedule audit`.
"""
