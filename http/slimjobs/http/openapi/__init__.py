"""The OpenAPI 3.1 document of the API, complete enough to generate a client from.

It is derived from the declarations in `routes`. Reading order: `wire` (bodies that have no struct elsewhere),
`examples`, `schema_names`, `schemas` and `refusals` (structs and problems in the document), `document`.
tests/http/openapi shows that the routes do what they declare.
"""
