"""Client requests, from arrival to response. No I/O, as in the whole machine.

Read `pending`, then `dispatcher` and `responses` for the leader, and `forwarder` and `forwarded_order` for a follower.
`queries` and `reads` are the read side; `waiters` holds long polls. `recent_retries` serialises bulk retries.
"""
