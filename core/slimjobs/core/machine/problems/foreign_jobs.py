"""Describes the Jobs of other clusters for `Problems`."""

from __future__ import annotations

from slimjobs.eventlog.events.foreign_jobs import ForeignCluster


def describe_foreign_jobs(row: ForeignCluster) -> str:
    """The Jobs of one cluster, what is done about them, and how to remove them."""
    jobs = f"{row.jobs} {'Job' if row.jobs == 1 else 'Jobs'} ({row.running} running)"
    owner = f"cluster {row.cluster}" if row.cluster else "further clusters"
    if row.predecessor:
        text = (
            f"{jobs} of {owner} came from this installation before its log was lost or recovered. Running ones count "
            "against NumberParallelJob, and ended ones expire"
        )
    else:
        text = (
            f"{jobs} of {owner} without the label slimfaas-installation may be left from a lost log, or belong to "
            "another installation. They are neither counted nor changed"
        )
    remedy = f". If that cluster is gone: kubectl delete jobs -l slimfaas-cluster={row.cluster}"
    return text + remedy if row.cluster else text
