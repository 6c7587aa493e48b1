"""The REST API: reads requests into commands and queries, and writes results and refusals as JSON.

The only package that knows the web framework and its server. It may not know Kubernetes. A node uses
`application.create_app`, `surface.SurfaceSettings`, and `listen`, `serve` and `AddressUnavailable` of `server`.

Reading order, along the path of a request:

- bytes: `server/`;
- the caller, its limits and what it can read: `application`, `callers`, `tracing`, `accepting`;
- the route: `framework`, `routes/`, `keys`;
- the body: `schemas/requests`;
- the answer: `answers`, `problems`, `schemas/responses`.

`meters` counts all of it, `metrics/` shows the counters, and `openapi/` describes every route.
"""
