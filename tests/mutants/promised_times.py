"""Mutants that do the right thing too late: shutdown, reload, failover, late work, and the dashboard's updates."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

SHUTDOWN: Final = "deploy/server/test_shutdown.py"
CLUSTER: Final = "core/machine/test_promised_times.py"
LATE_WORK: Final = "core/machine/test_late_work.py"
ALERTS: Final = "core/machine/test_fault_alerts.py"
REPORTER: Final = "core/machine/alerts/reporter.py"
UPDATES: Final = "e2e/dashboard/test_update_times.py"
LIVE: Final = "e2e/dashboard/test_live.py"
INDIRECT: Final = "core/machine/test_indirect_dependencies.py"
STATIC: Final = "http/dashboard/static"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "wait-is-answered-after-59-seconds",
        "http/context.py",
        "WAIT_RESPONSE_SECONDS: Final = 57.5",
        "WAIT_RESPONSE_SECONDS: Final = 59.0",
        ("http/routes/test_longest_wait.py::test_trigger_keeps_its_id_if_the_result_comes_too_late",),
    ),
    Mutant(
        "wait-lasts-56-seconds",
        "http/context.py",
        "LONGEST_WAIT_SECONDS: Final = 55.0",
        "LONGEST_WAIT_SECONDS: Final = 56.0",
        ("http/routes/test_longest_wait.py::test_time_before_the_wait_counts",),
    ),
    Mutant(
        "silent-url-stays-first-for-four-seconds",
        "client/node_order.py",
        "SILENT_SECONDS: Final = 3.0",
        "SILENT_SECONDS: Final = 4.0",
        ("client/test_silence.py::test_url_is_tried_last_after_three_silent_seconds",),
    ),
    Mutant(
        "silent-stream-is-kept-for-a-minute",
        "client/asynchronous/transport.py",
        "STREAM_SILENCE_SECONDS: Final = 40.0",
        "STREAM_SILENCE_SECONDS: Final = 60.0",
        ("client/test_silence.py::test_silent_output_is_resumed_at_another_url_after_40_seconds",),
    ),
    Mutant(
        "status-waits-three-seconds-for-progress",
        "http/progress/reader.py",
        "READ_SECONDS: Final = 2.0",
        "READ_SECONDS: Final = 3.0",
        ("http/progress/test_reader.py::test_hanging_reads_delay_no_caller_beyond_two_seconds",),
    ),
    Mutant(
        "reads-of-progress-are-logged-every-two-minutes",
        "http/progress/reader.py",
        "LOGGED_SECONDS: Final = 60.0",
        "LOGGED_SECONDS: Final = 120.0",
        ("http/progress/test_reader.py::test_each_caller_and_run_is_logged_once_a_minute",),
    ),
    Mutant(
        "late-work-is-a-notice-after-two-hours",
        "core/machine/attention/grace.py",
        "expected_at < HOUR_MS",
        "expected_at < 2 * HOUR_MS",
        (f"{LATE_WORK}::test_hung_run_is_a_notice_after_an_hour_and_a_fault_after_a_day",),
    ),
    Mutant(
        "late-work-is-a-fault-after-25-hours",
        "core/machine/attention/pace.py",
        "DAY_MS: Final = 24 *",
        "DAY_MS: Final = 25 *",
        (f"{LATE_WORK}::test_hung_run_is_a_notice_after_an_hour_and_a_fault_after_a_day",),
    ),
    Mutant(
        "grace-lasts-for-four-due-times",
        "core/machine/attention/pace.py",
        "GRACE_INSTANTS: Final = 3",
        "GRACE_INSTANTS: Final = 4",
        (f"{LATE_WORK}::test_grace_lasts_until_the_schedule_was_due_three_more_times",),
    ),
    Mutant(
        "work-has-two-hours-to-catch-up",
        "core/machine/attention/grace.py",
        "ended < HOUR_MS",
        "ended < 2 * HOUR_MS",
        (f"{LATE_WORK}::test_work_has_an_hour_to_catch_up_after_an_outage",),
    ),
    Mutant(
        "indirect-dependency-is-awaited-for-16-minutes",
        "core/supervisor/wake_waits.py",
        "WAKE_WAIT_MINUTES * 60_000",
        "(WAKE_WAIT_MINUTES + 1) * 60_000",
        (f"{INDIRECT}::test_wait_ends_within_15_minutes_without_a_problem",),
    ),
    Mutant(
        "wait-for-indirect-dependency-starts-again-with-each-leader",
        "core/supervisor/wake_waits.py",
        "(_WAIT_MS - age)",
        "_WAIT_MS",
        (f"{INDIRECT}::test_restart_neither_ends_nor_extends_the_wait",),
    ),
    Mutant(
        "faults-are-looked-for-every-20-seconds",
        REPORTER,
        "\nLOOK_MS: Final = 10_000",
        "\nLOOK_MS: Final = 20_000",
        (f"{ALERTS}::test_failure_and_its_end_are_each_sent_within_ten_seconds",),
    ),
    Mutant(
        "condition-is-sent-after-two-minutes",
        REPORTER,
        "\nCONDITION_MS: Final = 60_000",
        "\nCONDITION_MS: Final = 120_000",
        (f"{ALERTS}::test_condition_must_last_a_minute_and_be_gone_for_one",),
    ),
    Mutant(
        "pause-is-sent-after-two-hours",
        "core/machine/alerts/sightings.py",
        "RESTRICTION_MS: Final = 3_600_000",
        "RESTRICTION_MS: Final = 7_200_000",
        (f"{ALERTS}::test_pause_or_limit_is_sent_after_an_hour_whatever_restarts",),
    ),
    Mutant(
        "reminder-comes-after-25-hours",
        "core/machine/alerts/changes.py",
        "REMINDER_MS: Final = 24 *",
        "REMINDER_MS: Final = 25 *",
        (f"{ALERTS}::test_reminder_comes_every_day_and_counts_the_failures",),
    ),
    Mutant(
        "shutdown-sleeps-25-seconds",
        "deploy/server/assembly.py",
        "closing.set()",
        "await trio.sleep(25)\n    closing.set()",
        (f"{SHUTDOWN}::test_signal_stops_node_and_jobs",),
    ),
    Mutant(
        "exit-blocks-25-seconds",
        "deploy/server/serve.py",
        "await running.ended.wait()",
        "await running.ended.wait(); import atexit, time; atexit.register(time.sleep, 25)",
        (f"{SHUTDOWN}::test_shutdown_completes_long_polls",),
    ),
    Mutant(
        "shutdown-waits-25-seconds-for-a-client",
        "http/server/listener.py",
        "move_on_after(GRACE_SECONDS)",
        "move_on_after(25)",
        ("deploy/server/test_https.py::test_sigterm_ends_a_node_whose_client_never_reads",),
    ),
    Mutant(
        "grace-period-is-25-seconds-longer",
        "deploy/server/runner.py",
        "settings.grace_seconds,",
        "settings.grace_seconds + 25,",
        (f"{SHUTDOWN}::test_stubborn_jobs_and_clients_do_not_block_exit",),
    ),
    Mutant(
        "second-signal-takes-25-seconds",
        "deploy/server/process.py",
        "if stop.is_set():",
        "if stop.is_set():\n                await trio.sleep(25)",
        (f"{SHUTDOWN}::test_second_signal_exits_immediately",),
    ),
    Mutant(
        "signal-during-the-start-takes-25-seconds",
        "deploy/server/process.py",
        "raise CommandError(ExitCode.OK)",
        "await trio.sleep(25)\n                raise CommandError(ExitCode.OK)",
        ("deploy/server/test_peer_discovery.py::test_sigterm_during_lookup_starts_nothing",),
    ),
    Mutant(
        "runner-stops-after-25-seconds",
        "deploy/server/runner.py",
        "await stop.wait()",
        "await stop.wait(); await trio.sleep(25)",
        ("deploy/server/test_runner.py::test_stopped_runner_ends_jobs_and_removes_socket",),
    ),
    Mutant(
        "jobs-outlive-their-node-by-25-seconds",
        "core/orchestrators/process/guard/keeper.py",
        "if not commands or KILL in commands:",
        "if not commands or KILL in commands:\n            time.sleep(25)",
        (f"{SHUTDOWN}::test_no_process_outlives_a_killed_node",),
    ),
    Mutant(
        "leader-hands-over-late",
        "deploy/server/assembly.py",
        "await node.hand_over(",
        "await trio.sleep(4.5)\n    await node.hand_over(",
        ("deploy/cluster/test_cluster_scenarios.py::test_leader_stops_within_two_seconds",),
    ),
    Mutant(
        "shutdown-waits-for-a-receiver",
        "core/node/notifications/task.py",
        "return await self._sender.send(started)",
        "with trio.CancelScope(shield=True):\n            return await self._sender.send(started)",
        ("deploy/cluster/test_notifications.py::test_hanging_receiver_delays_nothing",),
    ),
    Mutant(
        "receivers-wait-for-each-other",
        "core/node/notifications/task.py",
        "return await self._sender.send(started)",
        "async with self._lock:\n            return await self._sender.send(started)",
        ("deploy/cluster/test_notifications.py::test_hanging_receiver_delays_nothing",),
    ),
    Mutant(
        "configuration-is-read-every-ten-seconds",
        "core/node/configuration/task.py",
        "trio.sleep(POLL_SECONDS)",
        "trio.sleep(10)",
        ("deploy/server/test_reload.py::test_invalid_change_keeps_the_configuration",),
    ),
    Mutant(
        "dead-leader-is-replaced-after-a-timeout",
        "core/machine/routing.py",
        "self._parts.raft.leader_gone()",
        "pass",
        (f"{CLUSTER}::test_dead_leader_is_replaced_at_once",),
    ),
    Mutant(
        "election-timeout-is-three-times-as-long",
        "deploy/server/node_settings.py",
        "=settings.election_milliseconds",
        "=3 * settings.election_milliseconds",
        (f"{CLUSTER}::test_isolated_leader_is_replaced_in_two_election_timeouts",),
    ),
    Mutant(
        "leader-without-a-quorum-steps-down-late",
        "eventlog/raft/leader.py",
        "limit = state.options.election_ticks",
        "limit = 10 * state.options.election_ticks",
        (f"{CLUSTER}::test_leader_that_receives_nothing_is_replaced_after_it_steps_down",),
    ),
    Mutant(
        "successor-waits-for-its-election-timeout",
        "eventlog/raft/election.py",
        "become_candidate(state, forced=True)",
        "pass",
        (f"{CLUSTER}::test_requested_node_leads_at_once",),
    ),
    Mutant(
        "minority-refuses-after-eight-seconds",
        "core/machine/settings.py",
        "request_timeout_seconds: float = 5.0",
        "request_timeout_seconds: float = 8.0",
        (f"{CLUSTER}::test_minority_refuses_requests_after_five_seconds",),
    ),
    Mutant(
        "triggers-wait-for-new-nodes",
        "core/machine/cluster/members.py",
        "min(majority(len(peers)), present)",
        "majority(len(peers))",
        (f"{CLUSTER}::test_scaling_delays_no_trigger_longer_than_a_failover",),
    ),
    Mutant(
        "change-of-the-log-is-noticed-late",
        "http/routes/log/log_index.py",
        "CHECK_SECONDS: Final = 0.25",
        "CHECK_SECONDS: Final = 20",
        ("http/routes/test_log_index.py::test_change_ends_the_wait",),
    ),
    Mutant(
        "dashboard-has-only-its-fallback-poll",
        f"{STATIC}/lib/source.js",
        "index !== this.#index || hasExpired",
        "hasExpired",
        (f"{UPDATES}::test_list_shows_each_change_within_four_seconds",),
    ),
    Mutant(
        "dashboard-asks-for-changes-every-ten-seconds",
        f"{STATIC}/lib/watch.js",
        "const INTERVAL_MS = 2000",
        "const INTERVAL_MS = 10_000",
        (f"{UPDATES}::test_list_shows_each_change_within_four_seconds",),
    ),
    Mutant(
        "charts-are-read-every-thirty-seconds",
        f"{STATIC}/parts/period.js",
        "10 * SECOND",
        "30 * SECOND",
        (f"{UPDATES}::test_chart_is_read_every_ten_seconds_while_things_change",),
    ),
    Mutant(
        "silent-node-is-reported-late",
        f"{STATIC}/lib/watch.js",
        "TIMEOUT_MS = 8000",
        "TIMEOUT_MS = 30_000",
        (f"{UPDATES}::test_silent_node_is_reported_within_fifteen_seconds",),
    ),
    Mutant(
        "silent-node-is-reported-late-after-a-sleep",
        f"{STATIC}/lib/watch.js",
        "SECOND_TRY_MS = 5000",
        "SECOND_TRY_MS = 30_000",
        (f"{UPDATES}::test_silent_node_is_reported_within_fifteen_seconds_after_the_browser_has_stopped",),
    ),
    Mutant(
        "busy-node-is-reported-late",
        f"{STATIC}/lib/source.js",
        "PATIENCE_MS = 10_000",
        "PATIENCE_MS = 30_000",
        (f"{UPDATES}::test_busy_node_is_reported_after_ten_seconds",),
    ),
    Mutant(
        "other-tabs-hear-of-no-change",
        f"{STATIC}/lib/watch.js",
        "if (report) this.#accept(report);",
        "",
        (f"{LIVE}::test_tabs_share_one_wait_and_hand_it_over",),
    ),
    Mutant(
        "output-blocks-the-page",
        f"{STATIC}/lib/output-stream.js",
        "MAX_BUSY_MS = 30",
        "MAX_BUSY_MS = 30_000",
        (f"{LIVE}::test_reading_output_lets_the_browser_handle_other_events",),
    ),
)
