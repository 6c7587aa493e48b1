"""`GET /metrics` for Prometheus.

There is no registry of metric objects. For each scrape, `samples` copies the current values, and `page` formats them in
a thread with the names and labels from `table`. The values are of two kinds:

- Those counted in the log are the same at every node and survive restarts. To combine nodes, take the maximum.
- Those that a node measures, such as the counters in `process`, are its own. To combine nodes, take the sum.
"""
