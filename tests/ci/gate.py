"""The tests that `.ci/run` runs after `make test`. Paths are below tests/.

The list is fixed, so that the gate stays under 20 minutes. A new slow test belongs to its area, not here. A new release
needs no entry either: the gate leaves out the cases that tests/compatibility/releases.py marks as `older_release`.
"""

GATE = (
    # The README and the tutorial.
    "deploy/test_manual.py::test_readme_runs_replays_and_simulates",
    "deploy/test_manual.py::test_readme_shows_the_mail_of_its_failed_dump",
    "deploy/test_manual.py::test_commands_print_what_the_page_shows[getting-started]",
    # Faults and crashes.
    "eventlog/raft/test_random_schedules.py::test_random_schedule_is_safe_and_converges",
    "eventlog/storage/test_crashes.py::test_power_loss_keeps_durable_data",
    "deploy/server/test_killed.py::test_acknowledged_runs_survive_repeated_kills",
    "simulation/test_seeds.py::test_seeds_are_clean_and_deterministic[3-6]",
    "simulation/programs/test_programs.py::test_programs_are_clean_and_deterministic[1]",
    # No work is lost or done twice.
    "simulation/company/test_company.py::test_work_is_done_once_or_given_up",
    # The stored data and the interface of the releases, and the rolling upgrade from the last.
    "compatibility/test_released_data.py",
    "compatibility/test_released_folds.py",
    "compatibility/test_released_history.py",
    "compatibility/test_released_installations.py",
    "compatibility/test_released_interface.py",
    "compatibility/test_released_signed_archives.py",
    "compatibility/test_released_output.py",
    "compatibility/test_mixed_versions.py::test_rolling_upgrade_and_rollback_lose_nothing",
    # The real parts: the control plane, the browser, a container, mail, the wheel, and a node in 76 MiB.
    "e2e/test_any_cluster.py::test_run_becomes_job_with_readable_output",
    "e2e/dashboard/test_actions.py::test_failure_is_found_read_and_retried",
    "e2e/containers/test_container_jobs.py::TestContract::test_failed_job_has_its_input_output_and_exit_code[podman]",
    "deploy/server/test_mail.py::test_fault_reaches_postfix_and_its_refusal_is_a_problem",
    "release/test_packages.py::test_client_wheel_installs_alone_and_runs_a_job",
    "e2e/test_memory_with_keys.py::test_different_keys_fit_the_pod",
    "e2e/test_memory_when_idle.py",
    # ESLint and TypeScript. They need npm, so `make test` cannot run them.
    "e2e/dashboard/test_javascript.py::test_new_files_pass",
)
