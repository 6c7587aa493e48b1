"""Turns a delivery of another service's webhook into a trigger. Its route loads it for a job that has a `Hook`.

The node that receives the request does all of it: `signatures` authenticates the bytes, `payloads` picks values from
them, and `deliveries` sends an ordinary trigger. So neither the body nor the secret reaches the leader or the log.
"""
