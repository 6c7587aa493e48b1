"""Mutants of access: pods by their addresses, tokens, smuggled requests, and what external callers may see."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from tests.mutants.mutant import Mutant

NEIGHBOURS: Final = "core/orchestrators/kubernetes/callers/test_namespace_pods.py"
TOKENS: Final = "core/orchestrators/kubernetes/callers/test_tokens.py"
HISTORY: Final = f"{NEIGHBOURS}::test_trust_is_at_most_30_seconds_stale"
HOOKS: Final = "http/hooks/test_deliveries.py"
WHOSE: Final = "core/node/event_feed/test_filter.py"
WORDS: Final = "core/node/event_feed/test_rendering.py"
SMUGGLING: Final = "http/hostile/test_smuggling.py"
MISREAD: Final = f"{SMUGGLING}::test_ambiguous_request_is_rejected_and_closes"

MUTANTS: Final[Sequence[Mutant]] = (
    Mutant(
        "bulk-action-ignores-patterns",
        "core/node/selection.py",
        "run, where, caller)",
        "run, where, Rights(True, None))",
        ("http/test_role_table.py::test_role_gets_exactly_its_routes_and_jobs[token-operate]",),
    ),
    Mutant(
        "trigger-role-sees-runs-of-others",
        "core/decide/access.py",
        "caller.only_owner == owner_of(state, run)",
        "True",
        ("http/test_roles.py::test_trigger_role_has_only_its_own_runs_and_keys",),
    ),
    Mutant(
        "private-job-takes-overrides-of-roles",
        "core/decide/runs/trigger.py",
        "has_owner=bool(requested.owner)",
        "has_owner=False",
        ("http/test_roles.py::test_override_rules_hold_on_every_way_to_a_run",),
    ),
    Mutant(
        "retry-forgets-the-owner",
        "core/decide/runs/retries.py",
        "owner=source.owner",
        'owner=""',
        ("http/test_roles.py::test_input_of_a_role_stays_untrusted_when_an_administrator_repeats_it",),
    ),
    Mutant(
        "external-callers-see-private-jobs",
        "core/decide/access.py",
        "return caller.is_admin or is_public(state, job)",
        "return True",
        ("core/decide/runs/test_deletion.py::test_external_caller_cannot_delete_private_run",),
    ),
    Mutant(
        "client-forges-forwarded-address",
        "http/middleware/proxies.py",
        "            if node is not None:\n                return []\n",
        "",
        ("http/middleware/test_trust.py::test_trusted_proxy_chain_gives_client_address",),
    ),
    Mutant(
        "caller-names-a-secret",
        "core/orchestrators/expansion.py",
        '    return text.replace("$", "$$")',
        "    return text",
        ("core/orchestrators/kubernetes/runs/test_manifest.py::test_overrides_are_not_expanded",),
    ),
    Mutant(
        "shared-pod-address-is-trusted",
        "core/orchestrators/kubernetes/callers/namespace_pods.py",
        "None if address in self._holders else pod",
        "pod",
        (f"{NEIGHBOURS}::test_shared_address_is_untrusted", HISTORY),
    ),
    Mutant(
        "changed-pod-keeps-old-address",
        "core/orchestrators/kubernetes/callers/namespace_pods.py",
        "        self.remove(pod.name)\n",
        "",
        (HISTORY,),
    ),
    Mutant(
        "stale-pod-watch-is-trusted",
        "core/orchestrators/kubernetes/callers/namespace_pods.py",
        " if now - self._confirmed_at < MAX_STALE_SECONDS else None",
        "",
        (f"{NEIGHBOURS}::test_trust_expires_after_30_seconds", HISTORY),
    ),
    Mutant(
        "watch-error-counts-as-progress",
        "core/orchestrators/kubernetes/api_server/watch.py",
        "                            change = self._change(line)\n                            self._on_message()\n",
        "                            self._on_message()\n                            change = self._change(line)\n",
        ("core/orchestrators/kubernetes/callers/test_authenticator.py::test_lost_watch_confirms_nothing",),
    ),
    Mutant(
        "terminating-pod-is-trusted",
        "core/orchestrators/kubernetes/callers/namespace_pods.py",
        "        and pod.metadata.deletion_timestamp is None\n",
        "",
        (f"{NEIGHBOURS}::test_running_pod_is_trusted_by_exact_address",),
    ),
    Mutant(
        "token-audience-is-not-checked",
        "core/orchestrators/kubernetes/callers/tokens.py",
        "return status.authenticated and AUDIENCE in status.audiences and",
        "return status.authenticated and",
        (f"{TOKENS}::test_review_accepts_own_namespace_and_audience",),
    ),
    Mutant(
        "namespace-is-matched-by-prefix",
        "core/orchestrators/kubernetes/callers/tokens.py",
        'f"system:serviceaccount:{namespace}:"',
        'f"system:serviceaccount:{namespace}"',
        (f"{TOKENS}::test_review_accepts_own_namespace_and_audience",),
    ),
    Mutant(
        "token-reviews-have-no-per-caller-limit",
        "core/orchestrators/kubernetes/callers/tokens.py",
        "is_busy and not self._per_caller.try_acquire(address)",
        "False",
        (f"{TOKENS}::test_forged_tokens_do_not_starve_other_callers",),
    ),
    Mutant(
        "unverified-address-is-trusted",
        "http/middleware/trust.py",
        "if not hops or not self._is_proxy(peer):",
        "if not hops:",
        ("http/test_visibility.py::test_access_matrix",),
    ),
    Mutant(
        "bad-parameter-reveals-private-job",
        "http/routes/declaration.py",
        "hidden or refusal_response(error.refusal, context.path)",
        "refusal_response(error.refusal, context.path)",
        ("http/test_visibility.py::test_access_matrix",),
    ),
    Mutant(
        "external-callers-see-values",
        "core/configuration/fields/job_fields.py",
        "EnvironmentVariable(variable.name) for",
        "EnvironmentVariable(variable.name, variable.value) for",
        ("http/test_visibility.py::test_external_caller_sees_no_private_data",),
    ),
    Mutant(
        "external-overrides-are-trusted",
        "core/decide/runs/trigger.py",
        "is_trusted=is_trusted,\n        is_stored=is_stored",
        "is_trusted=True,\n        is_stored=is_stored",
        ("http/test_external_overrides.py::test_unsafe_variable_is_refused_if_external",),
    ),
    Mutant(
        "retry-of-a-scheduled-run-redirects-a-secret",
        "core/decide/runs/trigger.py",
        " and (has_role or not is_retry)",
        "",
        ("core/machine/test_exposed_secrets.py::test_new_request_needs_an_entry_for_its_variable",),
    ),
    Mutant(
        "expired-run-forgets-its-caller",
        "projections/runs/tables.py",
        "version.is_private, run.external)",
        "version.is_private)",
        ("http/test_runs_of_the_operator.py::test_expiry_changes_nothing",),
    ),
    Mutant(
        "external-schedule-fires-as-internal",
        "core/machine/leader/scheduler.py",
        "internal=schedule.author is not Author.EXTERNAL",
        "internal=True",
        ("core/machine/test_schedule_authors.py::test_firing_uses_rights_of_author",),
    ),
    Mutant(
        "metrics-reveal-private-jobs",
        "projections/metrics/gauges.py",
        "(name != OTHERS and state.queues[name].is_public)",
        "(name != OTHERS)",
        ("http/metrics/test_metrics.py::test_external_caller_sees_private_jobs_merged",),
    ),
    Mutant(
        "removed-private-job-is-revealed",
        "core/node/event_feed/filter.py",
        "self._resolver.is_public(job.name) and not job.private",
        "self._resolver.is_public(job.name)",
        (f"{WHOSE}::test_removed_private_job_stays_hidden",),
    ),
    Mutant(
        "external-callers-see-values-in-events",
        "core/node/event_feed/rendering.py",
        "_add_fields(fields, visible, viewer)",
        "_add_fields(fields, value, viewer)",
        (f"{WORDS}::test_external_form_hides_values_and_causes",),
    ),
    Mutant(
        "event-filter-uses-uncommitted-state",
        "core/node/event_feed/feed.py",
        "(query.viewer.is_admin or await self._is_committed(state, state_index))",
        "True",
        ("core/node/event_feed/test_feed.py::test_visibility_uses_committed_state",),
    ),
    Mutant(
        "two-content-lengths-are-accepted",
        "http/server/request_head.py",
        "if is_chunked and has_length:",
        "if False:",
        (MISREAD,),
    ),
    Mutant(
        "head-with-bare-lf-gets-no-response",
        "http/server/request_head.py",
        'if lines != head.count(b"\\r\\n"):',
        "if False:",
        ("http/server/test_request_parsing.py::test_invalid_request_keeps_its_status",),
    ),
    Mutant(
        "conflicting-lengths-are-accepted",
        "http/server/request_head.py",
        "checked.setdefault(name, length) != length",
        "not checked.setdefault(name, length)",
        ("http/server/test_request_parsing.py::test_generated_and_damaged_requests_are_treated_as_in_the_release",),
    ),
    Mutant(
        "trailers-have-no-common-limit",
        "http/server/request_body.py",
        "        self._trailer_bytes_left -= len(line)\n",
        "",
        ("http/server/test_request_parsing.py::test_trailers_together_have_the_limit_of_a_head",),
    ),
    Mutant(
        "used-connection-has-no-idle-timeout",
        "http/server/listener.py",
        "            acceptors.start_soon(server.arm_idle_timeouts)\n",
        "",
        ("http/server/test_http1.py::test_idle_time_is_exact_whenever_it_begins",),
    ),
    Mutant(
        "blocked-write-delays-shutdown",
        "http/server/client_stream.py",
        "trio.move_on_after(WRITE_SECONDS)",
        "trio.move_on_after(WRITE_SECONDS, shield=True)",
        ("http/server/test_http1.py::test_stalled_reader_does_not_block_shutdown",),
    ),
    Mutant(
        "failed-http2-response-is-not-reset",
        "http/server/adapter_http2.py",
        "            self._reset(stream_id, ErrorCodes.INTERNAL_ERROR)\n",
        "",
        ("http/server/test_https.py::test_http2_failed_stream_is_reset",),
    ),
    Mutant(
        "connection-is-reused-after-chunked-body",
        "http/server/adapter.py",
        "is_stream or self._head.body_length is None or",
        "is_stream or",
        (f"{SMUGGLING}::test_no_request_follows_a_chunked_body",),
    ),
    Mutant(
        "external-bodies-use-internal-budget",
        "http/application.py",
        "budget = self._internal_bodies if context.rights.has_role else self._external_bodies",
        "budget = self._internal_bodies",
        ("http/routes/test_runs.py::test_external_bodies_have_a_separate_budget",),
    ),
    Mutant(
        "dns-rebinding-is-not-checked",
        "http/middleware/trust.py",
        'if not self._is_safe_host(headers.get(b"host", b"")):',
        "if False:",
        ("http/middleware/test_trust.py::test_dns_rebinding_is_external",),
    ),
    Mutant(
        "every-local-user-is-trusted",
        "http/middleware/trust.py",
        "if uid != self._own_uid:",
        "if uid is None:",
        ("http/middleware/test_local_callers.py::test_default_trusts_only_the_own_user",),
    ),
    Mutant(
        "external-callers-see-actors",
        "core/node/event_feed/rendering.py",
        "if viewer.is_admin and type(event) is not RunAdmitted",
        "if type(event) is not RunAdmitted",
        ("http/middleware/test_actors.py::test_external_callers_see_no_actors",),
    ),
    Mutant(
        "proxy-token-is-not-checked",
        "core/node/access/tokens.py",
        "if digest not in self._lines.proxy_tokens:",
        "if False:",
        ("http/middleware/test_proxies.py::test_request_from_the_proxy_never_has_the_role_of_its_address",),
    ),
    Mutant(
        "user-header-is-always-trusted",
        "http/middleware/trust.py",
        " in headers and self._is_proxy(peer):",
        " in headers:",
        ("http/middleware/test_actors.py::test_actor_has_pod_account_and_proxy_user",),
    ),
    Mutant(
        "hook-accepts-any-signature",
        "http/hooks/signatures.py",
        "any(hmac.compare_digest(expected, each) for",
        "any(len(expected) == len(each) for",
        (f"{HOOKS}::test_wrong_or_missing_signature_is_refused_from_any_address[github]",),
    ),
    Mutant(
        "unsigned-header-makes-a-repeated-delivery-new",
        "http/hooks/deliveries.py",
        "delivery = request.body",
        'delivery = request.headers.get(b"x-github-delivery", request.body)',
        (f"{HOOKS}::test_signature_starts_one_untrusted_run_of_a_private_job[github]",),
    ),
)
