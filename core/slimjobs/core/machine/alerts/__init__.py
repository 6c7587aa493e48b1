"""Sends the faults that an administrator sees in `GET /attention` to the webhooks with `Faults`.

    faults now (`sightings`) --+
                               +--> `changes` --> `messages` --> one record --> `leader.notifier` delivers
    faults reported (state) ---+

What was reported is in the log, so a new leader repeats nothing. `reporter` decides when to look, and how long a fault
of the service must last, or be gone, before that is reported. `outcomes` tells whether a fault's work was done. With
`problems`, every member removes users' input from its problems before it sends them to the leader. A node without such
a webhook imports only `reporter`.
"""
