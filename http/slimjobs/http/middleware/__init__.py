"""The steps that a request passes before and after its route. They import neither Quart nor a route.

They are plain calls from `application`, not a chain of ASGI wrappers. The main one is `trust`, which classifies the
caller as internal or external from its address or token; all permissions follow from that. An address does not count
if the request may be on behalf of someone else: a web page of another origin (`origins`, `cors`), or any client of a
proxy (`proxies`) or service mesh (`sidecars`).

`tracing` gives the request its id, `negotiation` checks `Accept` and `Content-Encoding`, and `request_log` writes one
log message when the request ends. `read_log` records who has read output, an export or a backup.
`caller_problems` has the problems that requests reveal.
"""
