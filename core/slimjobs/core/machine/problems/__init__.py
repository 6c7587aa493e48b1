"""The entries from which the released field `Problems` is derived. Their texts are for administrators.

They are computed on request, from the state and from what the node's parts last reported. So a problem disappears with
its cause, and nodes may list different ones. `problem` explains their fields, `kinds` says what roles and webhooks get
instead, `known` collects them, and the other modules each find those of one topic.

A new kind of fault or notice belongs in `machine.attention`.
"""
