"""A schedule for nodes that have the real clock."""

import time

NOT_DUE = f"0 0 1 {(time.gmtime().tm_mon + 5) % 12 + 1} *"
"""A yearly schedule whose next instant is about six months away, so that it never fires during a test."""
