"""Sends notifications to webhooks.

The machine's `leader.notifier` decides what is sent when. This package makes at most one request for each
`StartDelivery`. URLs and secrets do not leave it: its error texts are fixed, and never those of an exception or a
receiver. It may not import `http` or `deploy`.

Read `sender` first, then `endpoints` (URLs and secrets), `messages` (texts and signatures), `bodies` (JSON),
`evidence` (outputs and causes from the history),
`connection` (HTTP), `proxies` and `retry_after`. A node imports them only when its configuration needs them. With a
mail URL, it also imports `mailer` (recipients and retries), `mail_content` and `smtp`.

Every node imports `links` and `task`, which gives it the configured webhooks and reloads their secrets. The secrets of
incoming hooks are stored in the same way, so the task also checks those, with `hook_secrets`. `setup_log` logs
what has changed in either.
"""
