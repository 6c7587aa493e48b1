"""The client's I/O, for asyncio and trio. It is also the source of the package `blocking`.

`runtime` and `connection` are written by hand in both packages, with the same interface. The other modules of
`blocking` are generated from these by removing `async` and `await`. So these use no library directly, and start no
task. After a change, run `python -m tests.client.support.generate`.

Read `base`, `operations` and `schedules` (the methods), then `transport` and `retries` (failover), `pool` (which
connection, and when), `watch` and `waiters` (waiting for runs), and `output` and `events` (streams that resume).
"""
