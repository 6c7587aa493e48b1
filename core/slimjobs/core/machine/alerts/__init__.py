"""Tells the webhooks with `Faults` what an administrator sees as faults in `GET /attention`.

    faults now (`sightings`) --+
                               +--> `changes` --> `messages` --> one record --> `leader.notifier` delivers
    faults reported (state) ---+

What was reported is in the log, so a new leader repeats nothing. `reporter` decides when to look, and how long a fault
of the service must be there or be gone. `problems` makes a node's problems fit to be sent; every member does that, and
reports them to the leader. A node without such a webhook imports only `reporter`.
"""
