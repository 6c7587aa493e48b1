"""Sends the faults that an administrator sees in `GET /attention` to the webhooks with `Faults`.

    faults now (`sightings`) --+               +--> `messages` --+
                               +--> `changes` -+                 +--> one record --> `leader.notifier` delivers
    faults reported (state) ---+               +--> `records` ---+

What was reported is in the log, so a new leader repeats nothing. A node without such a webhook imports only `reporter`.

- `reporter`: when to look, and how long a fault of the service must last or be gone. Only it remembers anything
- `changes`: takes a `survey` of the sightings, and collects the `steps` of `known_faults` and `new_faults`
- `holding`: how long a returning fault waits. `growth`: whether failures have doubled since their last message
- `outcomes`: whether a fault's work was done. `advice` has the commands that do it
- `problems`: every member removes users' input from its problems before it sends them to the leader
"""
