"""Sends notifications to webhooks. It is imported only when the configuration has one.

The machine's `leader.notifier` decides what is sent when. This package makes at most one request for each
`StartDelivery`. URLs and secrets do not leave it: its error texts are fixed, and never those of an exception or a
receiver. It may not import `http` or `deploy`.

Read `sender` first, then `endpoints` (URLs and secrets), `messages` (bodies and signatures), `connection` (HTTP) and
`retry_after`.
"""
