"""What a recorded period would have been like under another configuration: `slimjobs replay --what-if`.

`recording` reads the log once, and separates what came from outside (triggers, cancellations, pauses, durations) from
what the leader decided. `simulation` feeds the former to the production decisions and fold. `figures` measures both
sides with the same code, and `comparison` joins them. No rule of admission or scheduling is repeated here, and a node
never imports this package.
"""
