"""The REST API: reads requests into commands and queries, and writes results and refusals as JSON.

The only package that knows the web framework and its server. It may not know Kubernetes. A node uses
`application.create_app`, `context.ApiSettings`, and `listen`, `serve` and `AddressUnavailable` of `server`.

Reading order, along the path of a request:

- bytes: `server/`;
- the caller, its limits and what it can read: `application`, `allow_large_frames`, `tracing`, `negotiation`;
- the route: `framework`, `routes/`, `idempotency`;
- the body: `schemas/requests`;
- the answer: `responses`, `problems`, `schemas/responses`.

`process` counts all of it, `metrics/` shows the counters, and `openapi/` describes every route.
"""
