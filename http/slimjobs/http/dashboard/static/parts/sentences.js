// A sentence for each type of event.

import { attemptReasonText, attemptsInWords, timeoutText } from "../lib/causes.js";
import { describeBounds, describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { count, shortTime, timeRange } from "../lib/format.js";
import { callerName, joined, quiet, withLocalTimes } from "./widgets.js";

const TONES = { RunSucceeded: "good", JobRecovered: "good", RunFailed: "bad", JobOverdue: "bad" };
const REASONS = {
  BackoffLimitExceeded: "no attempts were left",
  Deadline: "it was too late to start",
  NoLeader: "the service was unavailable",
  Overlap: "an earlier run had not ended",
  PassedOver: "an edit moved it into the past",
  Paused: "the schedule was paused",
  Refused: "its run was refused",
};

/** Why a run failed or a schedule skipped a run. Other reasons keep the name that the manual lists them under. */
export const reasonText = (reason) => REASONS[reason] ?? reason;

const because = (text) => (text ? `: ${text}` : "");
const why = (event) => because(event.Detail || reasonText(event.Reason));
const terms = (event) => (event.Until > 0 ? ` until ${shortTime(event.Until)}` : "") + because(event.Reason);

function attemptEnded({ Attempt: attempt, ExitCode: code, Reason: reason }) {
  const exit = code == null ? "" : ` with exit code ${code}`;
  const cause = reason !== "Completed" && reason !== "Error" && attemptReasonText(reason);
  return `Attempt ${attempt} ended${exit}${because(cause)}`;
}

function runFailed(event, run) {
  if (event.ReplacedBy && event.Reason === "Cancelled") return "A newer run replaced this one";
  if (event.Reason === "Cancelled") return "The run was cancelled";
  const timeout = timeoutText(event, run);
  if (timeout) return `The run ${timeout} (${event.Reason})`;
  // "attempt 2 failed" would say "failed" twice.
  const detail = attemptsInWords(event.Detail ?? "");
  const [, attempt, cause] = detail.match(/^(the only attempt|the last of \d+ attempts|attempt \d+) failed(.*)/s) ?? [];
  return attempt ? `The run failed in ${attempt}${cause}` : `The run failed${why(event)}`;
}

function scheduleAdded({ Plan: plan, Replaces: replaces, PassedOver: passedOver }) {
  const times = describeSchedule({ Schedule: plan.Expression, TimeZone: plan.TimeZone });
  const bounds = describeBounds(plan);
  const sentence = `A schedule was ${replaces ? "changed" : "added"}: ${times}${bounds && `, ${bounds}`}`;
  return passedOver
    ? `${sentence}. Its time at ${shortTime(passedOver)} has no run, because the edit moved it into the past`
    : sentence;
}

function scheduleSkipped(event) {
  const sentence = `A schedule started no run for ${count(event.Count, "due time")}${why(event)}`;
  return event.Waiting ? `${sentence}. The service will make up ${count(event.Waiting, "time")}` : sentence;
}

/** Each takes an event as `GET /events` has it. */
const SENTENCES = {
  RunEnqueued: () => "The run was triggered",
  RunDue: () => "The run's delay ended",
  RunAdmitted: () => "The run left the queue",
  RunBound: () => "The run was ready to start",
  PodChosen: () => "A pod was chosen to start",
  RunWarned: (event) => `The run got a warning${why(event)}`,
  AttemptStarted: (event) => `Attempt ${event.Attempt} started`,
  AttemptEnded: attemptEnded,
  ImageNotPulled: (event) => `The image could not be pulled${why(event)}`,
  ImageWaitEnded: () => "The wait for the image ended",
  ImageGivenUp: () => "The image did not arrive in time",
  RunStopping: (event) => `The run was told to stop${why(event)}`,
  RunSucceeded: () => "The run succeeded",
  RunFailed: runFailed,
  RunDeleted: () => "The run was deleted",
  RunGone: () => "The deleted run was cleaned up",
  FailuresExpired: () => "Failed runs that are older than the retention were given up",
  FailureUnlisted: ({ Outcome: outcome }) =>
    outcome === "Merged"
      ? "Another item of the missing work stands for this run"
      : `The run's work was ${outcome === "Done" ? "done" : "given up"}`,
  RunsExpired: () => "The run expired, and is now only in the history",
  OutputKept: (event) => (event.Error ? `The output could not be kept: ${event.Error}` : "Output was kept"),
  ResultKept: (event) => (event.Result ? "The run returned a result" : "The result was withdrawn"),
  RequeueDropped: (event) => `The run could not be queued again${why(event)}`,
  FollowUpEnqueued: (event) => `The follow-up ${event.Target} was triggered`,
  FollowUpDropped: (event) => `The follow-up ${event.Target} could not be triggered${why(event)}`,
  GroupEnqueued: () => "The group's items were queued",
  GroupEnded: (event) => `The group ended: ${event.Succeeded} of ${count(Number(event.Items), "item")} succeeded`,
  KeyUsed: () => "An idempotency key was used",

  DefinitionDeclared: () => "The job got a new definition",
  DefinitionRemoved: () => "The job was removed",
  JobOverdue: (event) => `The job became late, without a success since ${shortTime(event.NoSuccessSince)}`,
  JobRecovered: () => "The job is no longer late",
  ScheduleDismissed: ({ Instant: instant, Reason: reason }) =>
    instant
      ? `The scheduled time ${shortTime(instant)} was dismissed${because(reason)}`
      : `A schedule's failures and missing times were dismissed${because(reason)}`,
  RunDismissed: (event) => `The failure of the run ${event.RunId} was dismissed${because(event.Reason)}`,
  NoticesDismissed: (event) => `The job's notices were marked as intended${because(event.Reason)}`,
  JobDismissed: (event) => `The job's failures and missing times were dismissed${because(event.Reason)}`,
  QueuePaused: (event) => `The queue was paused${terms(event)}`,
  QueueResumed: () => "The queue was resumed",
  QueueLimitChanged: (event) =>
    event.Limit == null
      ? "The queue's limit was removed"
      : `The queue was limited to ${count(event.Limit, "run")} at a time${terms(event)}`,
  PoolChanged: ({ Pool: pool, Slots: slots, MinHoldSeconds: hold }) =>
    `The pool ${pool} ${slots == null ? "was removed" : `now has ${count(slots, "slot")}`}` +
    (hold ? `, each held for at least ${count(hold, "second")}` : ""),
  PoolHoldEnded: (event) => `A hold of the pool ${event.Pool} has ended`,
  PoolPaused: (event) => `The pool ${event.Pool} was paused${terms(event)}`,
  PoolResumed: (event) => `The pool ${event.Pool} was resumed`,
  PoolRetired: (event) => `The pool ${event.Pool} is no longer declared, but still limits the jobs in it`,

  ScheduleAdded: scheduleAdded,
  ScheduleRemoved: () => "A schedule was removed",
  SchedulePaused: () => "A schedule was paused",
  ScheduleResumed: () => "A schedule was resumed",
  ScheduleRetimed: () => "A schedule's next run moved, after a change of the clock or of its time zone's rules",
  ScheduleFired: () => "A schedule triggered the run",
  ScheduleSkipped: scheduleSkipped,
  ScheduleMadeUp: () => "The run was triggered to make up for a past time of its schedule",
  MakeUpGivenUp: (event) =>
    `The service stopped trying to make up a schedule's times, up to ${shortTime(event.Instant)}`,

  NotificationDelivered: (event) => `The webhook ${event.Webhook} was notified`,
  NotificationGivenUp: (event) =>
    `The webhook ${event.Webhook} could not be notified${because(event.Error ?? event.Reason)}`,
  NotificationReleased: (event) =>
    `A notification of times without a run was queued for the webhook ${event.Webhook}`,
  FaultsChanged: () => "The list of reported faults changed",
  FaultMessageQueued: () => "A message about faults was queued",
  WebhookFailing: (event) => `The webhook ${event.Webhook} keeps failing${because(event.Error)}`,

  DependencyChanged: (event) => `The dependency ${event.Name} is ${event.Ready ? "ready" : `not ready${why(event)}`}`,
  DependencyWoken: (event) => `The dependency ${event.Name} is being scaled up from zero`,
  DependencyReleased: (event) => `The dependency ${event.Name} is no longer kept awake`,
  DiscoveryRefused: ({ Name: name, Problems: problems }) =>
    `The CronJob ${name} has ${problems?.length ? count(problems.length, "problem") : "no more problems"}`,
  SightLost: (event) => `The service ${event.Detail ? "cannot" : "can again"} watch ${event.What}${why(event)}`,
  EffectsFailing: (event) => `Starting and stopping runs ${event.Detail ? "keeps failing" : "works again"}${why(event)}`,
  ForeignJobsChanged: (event) => `Jobs of other installations ${event.Clusters?.length ? "were found" : "are gone"}`,

  ClusterFounded: () => "The cluster was created",
  MemberNamed: (event) => `The node ${event.Name} joined`,
  MemberDropped: (event) => `The node ${event.Name} was removed`,
  LeaderTransferRequested: (event) => `The node ${event.Leader} was asked to hand the lead to ${event.To}`,
  LevelRaised: () => "The features that all nodes support were turned on",
  ClockReset: (event) => `The clock was set back from ${timeRange(event.From, event.To)}`,
  Checkpoint: () => "The nodes saved their state",
  CheckpointAgreed: () => "The nodes agreed on their saved state",
  HistoryDropped: (event) => `The node ${event.Name} dropped old history`,
  ArchiveAdvanced: () => "More of the history was archived",
  ArchiveForgotten: () => "History is no longer held back for an archive",
  BackupExpected: (event) => `A backup was found on the node ${event.Node}`,
  BackupRestored: (event) => `A backup with ${count(event.Schedules, "schedule")} was restored`,
};

/**
 * An event of `GET /events`, and its run if the page has it. During an upgrade, a newer node may send a type that has
 * no sentence here.
 */
export function eventSentence(event, run) {
  const text = SENTENCES[event.Type]?.(event, run).replace(/\.?$/, ".") ?? event.Type;
  return joined([
    h("span", { class: event.Reason !== "Cancelled" && TONES[event.Type] }, withLocalTimes(text)),
    event.Actor && quiet(`By ${callerName(event.Actor)}`),
  ]);
}
