"""Generates the OpenAPI 3.1 document of the API, complete enough to generate a client from.

`document` turns each declaration in `routes` into an operation, so a new route needs nothing here. msgspec derives the
JSON Schemas from structs: a response has one already, and `request_types` makes one for each request body. `schemas`
gives them their public names. `refusals` produces its examples with the code that produces real responses.
`webhooks` describes the notifications.

A node imports this package only when the document is first requested. The tests check every response that they get
against the document.
"""
