# The templates match deploy/kubernetes/base, which has the comments. tests/e2e/test_chart.py compares them.
apiVersion: v2
name: slimjobs
description: A job service on a replicated event log, for triggers, queues, caps and schedules
type: application
# Without `-0`, a vendor's version such as v1.30.4-eks-a737599 would count as a pre-release, and be refused.
kubeVersion: ">=1.30.0-0"
version: 0.12.0
appVersion: 0.12.0
