"""What newcomers from cron or Kubernetes search for, each with the passages that answer it.

A passage is named by its page below docs/ and its anchor. Without an anchor, any passage of the page counts.
"""

SEARCHES = {
    "timeout": ["reference/jobs#timeouts", "reference/jobs#row-activedeadlineseconds"],
    "email on failure": ["recipes/alert-by-mail"],
    "disable a job": ["reference/queues#pause-or-disable-a-job"],
    "defaults for all jobs": ["reference/configuration#defaults-for-all-jobs"],
    "reload configuration": ["reference/configuration#reload-the-configuration"],
    "web ui": ["reference/dashboard#dashboard"],
    "private registry": ["operations/containers#images", "operations/kubernetes#row-errimagepull"],
    "convert crontab": ["recipes/crontab", "reference/crontab-import#importing-a-crontab"],
    "shell pipe in command": ["reference/configuration#pipes-and-other-shell-syntax"],
    "prometheus metrics": ["reference/metrics#metrics"],
    "catch up missed runs after downtime": [
        "reference/schedules#downtime-and-daylight-saving-time",
        "reference/schedules#make-up-for-a-missed-run",
    ],
    "run one job after another": [
        "reference/jobs#follow-ups-one-job-after-another",
        "reference/groups#one-job-after-several-others",
    ],
    "working directory": ["reference/jobs#row-workingdirectory"],
    "migrate kubernetes cronjob": ["reference/cronjobs#jobs-from-cronjobs"],
    "log retention": [
        "reference/output#stored-output",
        "reference/output#how-long-it-stays",
        "operations/nodes#retention",
    ],
    "last day of month": ["reference/schedules#row-0-18-l"],
    "uninstall": ["operations/install#uninstall"],
    "view job logs": ["reference/output#output-a-jobs-logs", "reference/command-line#row-logs"],
    "validate config": ["reference/command-line#validate-a-configuration", "reference/command-line#row-check"],
    "kill a running job": ["reference/runs#cancel-or-kill-a-running-job", "reference/runs#retry-and-cancel-runs"],
    "api authentication": ["access#access-and-authentication", "access#named-tokens"],
    "secrets": ["access#secrets"],
    "prevent overlapping runs": [
        "reference/schedules#prevent-overlapping-runs",
        "reference/schedules#row-concurrencypolicy",
        "reference/jobs#row-numberparalleljob",
    ],
    "high availability": [
        "operations/cluster#several-nodes-for-high-availability",
        "operations/cluster#start-three-nodes",
        "operations/cluster#when-a-node-fails",
    ],
    "memory limit for a job": [
        "operations/resource-limits#resource-limits-for-processes",
        "operations/resource-limits#the-limits",
        "reference/jobs#row-resources",
    ],
    "daylight saving time": ["reference/schedules#downtime-and-daylight-saving-time"],
    "mount a volume": [
        "operations/containers#a-job",
        "operations/containers#row-mounts",
        "reference/jobs#row-container",
        "operations/kubernetes#pods-of-jobs",
    ],
    "trigger job over http": [
        "reference/rest#rest",
        "reference/rest#row-post-job-name",
        "reference/jobs#what-a-trigger-may-override",
        "getting-started#run-the-job",
    ],
    "limit concurrency": [
        "reference/jobs#row-numberparalleljob",
        "reference/pools#pools-and-caps-per-key",
        "reference/pools#share-a-limit-between-jobs",
        "concepts#slots-pools-and-keys",
    ],
    "pass arguments to a job": [
        "reference/jobs#row-args",
        "reference/jobs#what-a-trigger-may-override",
        "reference/command-line#run-a-job-manually-and-pass-arguments",
    ],
    "cron syntax": ["reference/schedules#row-schedule", "reference/schedules#cron-syntax"],
    "run a job manually": [
        "getting-started#run-the-job",
        "reference/command-line#row-run",
        "reference/command-line#run-a-job-manually-and-pass-arguments",
    ],
    "environment variables": ["reference/jobs#row-environments", "reference/jobs#context-variables"],
    "run as another user": [
        "operations/resource-limits#jobs-of-other-users",
        "operations/containers#row-user",
        "operations/install#row-user",
    ],
    "timezone": ["reference/schedules#row-timezone", "reference/settings#row-slimfaas-jobdefaulttimezone"],
    "node selector": ["operations/kubernetes#pods-of-jobs", "reference/jobs#row-podtemplate"],
    "run once at a specific time": ["reference/queues#run-once-at-a-specific-time"],
    "backfill": ["reference/schedules#backfill-make-up-for-a-period", "recipes/missed-month"],
    "slack notification": ["recipes/alert"],
    "suspend a schedule": ["reference/schedules#pause-or-suspend-a-schedule"],
    "retry failed job": [
        "reference/runs#retry",
        "reference/runs#requeue",
        "reference/runs#retry-and-cancel-runs",
        "recipes/flaky-import",
        "reference/jobs#row-backofflimit",
    ],
}
