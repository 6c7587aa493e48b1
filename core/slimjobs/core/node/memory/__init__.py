"""Keeps a node within the memory of its pod.

Everything that grows has a limit of its own, but the limits add up to more than the pod has. So they share one budget.

- `budget` measures the process, and says how much memory is free.
- `sockets` measures the buffers of the process's sockets, which cgroup v2 counts towards the limit.
- `reservations` hands out the free memory to passing work, such as a request or a reload.

The growth of the state is limited by the pure `machine.memory_gauge`, which gets these measurements as inputs.
"""

# The rest is a comment, because a docstring would stay in the node's memory.
#
# Callers can make a node grow in three ways:
#
# - The state is judged when work is accepted. Runs stay encoded in it, so starting one adds next to nothing. Schedules
#   are decoded once, when they are accepted, and views share them. While any member is short of memory, `MemoryGauge`
#   applies much lower limits to new work. They are not zero, because CPython frees an arena only when all its objects
#   are free, so usage can stay high after the load has gone. The gauge also limits the views that one turn of the
#   machine builds. Make-ups can wait, so they stop long before a shortage (`decide.schedules.room`).
# - Passing work decodes data: requests, forwarded requests, reads, exports, pages of events, effects and reloads. It
#   first reserves the data's cost (`json.memory_cost`). If that does not fit, a request waits and then gets 503, a page
#   gets fewer rows, and a reload leaves the previous configuration in force. A forwarded request gets 503 at once.
# - Connections, uploads and unread responses wait for clients. They hold only bytes, are measured as they arise, and
#   are dropped when memory is short. A stream holds a chunk only while it sends it. Between chunks, a client that
#   follows output or events holds only its position.
#
# The sum is bounded because each of the three grows only into memory that was measured as free, or within a fixed
# minimum that comes out of the budget's reserve.
#
# Some work has no request that could be refused. The gauge sets memory aside for the ledgers and owed times of
# schedules, and for starting the largest run or schedule. Tries, follow-ups and due schedules wait while
# `journal.MAX_BACKLOG_BYTES` of their kind are uncommitted.
#
# The bound has these exceptions. They take memory without asking whether it is free, and rely on the reserve:
#
# - An accepted effect that does not fit cannot be refused. It waits until all other work is within its minimum, and
#   runs alone.
# - A forwarded configuration, bulk cancellation or bulk deletion always passes, since operators need these to end a
#   shortage. The follower had the memory for it.
# - A reload may grow the process by up to 2 MiB, for the same reason.
# - The first load of the configuration may take all but 2 MiB of the limit, since nothing else runs yet.
# - Declared jobs, services and schedules in the state are limited by the size of the configuration and of the
#   namespace. Only the node that reads a file judges it, and nobody judges a CronJob.
# - A member must apply committed records, and a snapshot that is installed or restored. The leader has judged new work
#   by the members' last reports. It does not judge a request again that has waited for its disk. If the state does
#   not fit at all, the start ends with a message (`deploy.server.start_memory`).
# - Failures that wait for a newer run have no request to refuse. They take at most `deferred_failures.MAX_BYTES`.
# - For work up to `SMALL_COST`, a reservation would cost more than it protects. The numbers of connections, waiting
#   requests and effects limit such work.
# - A page of the history always gets its first row, since it must advance. Such queries run one at a time.
# - A page of events knows the cost of its records only after decoding them. One page is built at a time for external
#   callers, and one for callers with a role.
# - Caches save building the same response again. They hold 2 MiB of responses, and four pages of events.
# - A part of an output is not counted until its response has it, and all followers wake at once. So a runner's parts
#   are read four at a time (`output_turns`). Each of the 100 streams from Kubernetes reads 8 KiB at a time.
# - The leader keeps the end of an output at once, since the pod may be gone later. It makes four reads at a time, and
#   follows four pods (`followed_output`). Further pods are followed only into free memory.
# - The orchestrator's observations cannot be refused. The number of objects limits them, and a watch holds one change
#   at a time.
# - The API server's responses repeat a run's input, and their size is not known in advance. Long ones are read one at
#   a time.
# - Consensus, long lists, snapshots, backups, and writing and copying the history have no caller. They work in chunks.
# - In cgroup v2, the kernel fills socket buffers before the node can measure them. So receive buffers are small there,
#   which slows large uploads from far away. Several hundred uploads that begin at once can still exceed the reserve.
# - A node does not measure the other processes in its control group. It leaves `GUARD_BYTES` for the guard, unless its
#   budget is set explicitly. The operator must leave room for jobs and commands.
