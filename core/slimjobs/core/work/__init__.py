"""The pure rules for whether work was done. `pieces` defines a piece of work; `make_up` and `group_results` use it.

`make_up` plans for one schedule. For all schedules of a job, `schedule_past` finds their earlier settings, `job_plan`
decides what each due time needs, and `job_make_up` carries that out. They reach the service through `job_service`.

They read runs in the JSON form of `GET /runs`, so they apply to a service of any release and to a data directory. The
command line imports them, so they import nothing of the node.
"""
