"""Reads the state for `GET /jobs/overview`: a page of jobs, and totals over all of them.

There may be 1,000 jobs, 10,000 schedules and 50,000 queued runs, which is too much to visit in one turn of the event
loop. So these functions are generators, or *steps*: they yield after a few milliseconds of work, and return their
result at the end. The state may change at each `yield`. They therefore keep no iterator over one of its tables, and
expect that a job, schedule or run has gone when they look it up again.

- `views` has the request and the result
- `page` searches, sorts and adds up the jobs, and builds the rows of the page
- `loads` counts a job's queued and active runs, as far as the caller may see them
- `missing` adds up each job's missing work
- `times` finds the coming times of a job's schedules
"""
