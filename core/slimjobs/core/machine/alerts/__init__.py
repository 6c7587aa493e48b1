"""Sends the faults that an administrator sees in `GET /attention` to the webhooks with `Faults`.

A message reports what has changed. So the leader compares the faults that exist now with those that it has reported:

    09:00  a run of `dump` fails   the fault is new, so a message says that it *began*. It is now *open*
    09:30  another run fails       the fault goes on. Only the daily message would mention that
    10:00  a run succeeds          the fault is gone, so a message says that it *ended*
    10:30  a run fails again       the fault has returned so soon that it is *held back*: the job may be flaky
    11:30  no run has succeeded    the fault has lasted, so a message says that it began

The state keeps a *row* for each reported fault. Rows change in the same record that queues the messages, so a new
leader repeats nothing. `leader.notifier` delivers the messages.

    faults now (`finder`) ------+               +--> `messages` --+
                                +--> `changes` -+                 +--> records
    faults reported (the rows) -+               +--> `records` ---+

1. `reporter` decides when to compare, and `conditions` times the faults that often pass by themselves. Only these two
   remember anything outside the state. A node without such a webhook imports nothing else.
2. `finder` turns each present fault into a *sighting*, with a key that identifies it (`sightings`).
   `missing_sightings` bounds their memory, and `problems` removes users' input from a node's problems. `held_up` adds
   the jobs that wait for another team's fault, and `names_under_default` a team's share of the fault of `Default`.
3. `changes` reads the sightings (`survey`), and decides for each fault whether it begins, goes on, ends or is held back
   (`steps`). `known_faults` has the rules for faults with a row, with `holding` and `growth`, and `new_faults` for the
   others. `audience` decides which webhooks get each fault.
4. `messages` picks the faults to name (`selection`) and words them (`descriptions`) for each webhook (`entries`,
   `team_view`). `job_messages` names all. `closure` tells whether an ended fault's work was done. `outage_notices` adds
   the outages, which are sent once and have no row.
5. `records` updates the rows.
"""
