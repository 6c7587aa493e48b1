// `#/NAME/ID` and `#runs/ID`: one run, also after its TTL.

import { phasesChart } from "../charts/phases.js";
import { openRunDismissal } from "../dialogs/dismissals.js";
import { retryRun } from "../dialogs/retry.js";
import { cancelRun, deleteRun, startRun } from "../dialogs/runs.js";
import { openTriggerOf } from "../dialogs/trigger.js";
import { ApiError, getJson } from "../lib/api.js";
import { attemptsInWords, timeoutText } from "../lib/causes.js";
import { h } from "../lib/dom.js";
import { SECOND, elapsed, fullTime, now, number } from "../lib/format.js";
import { isExternal, may, mayUse } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { runUrl, runsUrl } from "../lib/urls.js";
import { explainMissingRun } from "../parts/absence.js";
import { comparisonCard } from "../parts/comparison.js";
import { definitionFacts } from "../parts/definition.js";
import { areItemsRepaired, failedItemsCard, loadFailedItems, progressCard } from "../parts/groups.js";
import { OutputCard } from "../parts/output-card.js";
import { parameterValues } from "../parts/parameters.js";
import {
  doneBy,
  hasStarted,
  isDelayed,
  isDismissed,
  isOpenFailure,
  latenessText,
  ranFor,
  runStatus,
  sequelBadges,
  waitedFor,
} from "../parts/runs.js";
import { eventSentence } from "../parts/sentences.js";
import { usageFacts } from "../parts/usage.js";
import {
  ago,
  badge,
  button,
  callerName,
  card,
  command,
  facts,
  hasEnded,
  jobLink,
  joined,
  link,
  note,
  notice,
  pageHeader,
  quiet,
  runLink,
  scheduleLink,
  statusOf,
  table,
  time,
  withAside,
  withLocalTimes,
} from "../parts/widgets.js";
import { WorkStatusSource, attemptProgressCard, lastTryNotice } from "../parts/work-status.js";

/** Whether a failure is resolved without a run or dismissal that it names, as by its schedule's next success. */
async function isSuperseded(run) {
  const hasAnswer = run.Retries.length > 0 || run.RequeuedAs || run.ReplacedBy || !isOpenFailure(run);
  if (hasAnswer || run.Progress || run.Group || run.NotChecked) return false;
  const unresolved = await getJson("runs", { id: run.Id, unresolved: "all" }).catch(() => [run]);
  return unresolved.length === 0;
}

/** The run from the history, with `live`: what the state has about it, or null once it has left the lists. */
async function loadRun(id, knownJob, before) {
  const loadLive = (job) =>
    getJson(`job/${job}/${id}`).catch((error) => (error.status === 404 ? null : Promise.reject(error)));
  let run;
  try {
    run = await getJson(`runs/${id}`);
  } catch (error) {
    // While the history is being rebuilt, the state still has the runs that have not expired. They have fewer details,
    // so what is shown stays until the status changes: the node may only be busy.
    const isUnavailable = error instanceof ApiError && error.status === 503;
    const live = isUnavailable && knownJob && (await loadLive(knownJob));
    if (live && before && !before.isFromState && live.Status === before.Status) throw error;
    if (!live) throw error;
    return {
      Args: live.Definition.Args,
      AttemptList: [],
      Waits: [],
      LogEvents: [],
      Retries: [],
      ...live,
      live,
      isFromState: true,
    };
  }
  const isGone = run.Events.some(({ Type }) => Type === "RunsExpired" || Type === "RunDeleted");
  const failedItems = await loadFailedItems(run);
  const isRepaired = !run.SucceededRetry && (await areItemsRepaired(run, failedItems));
  const live = isGone ? null : await loadLive(run.Job);
  return { ...run, failedItems, isRepaired, isSuperseded: await isSuperseded(run), live };
}

function successorName(run, id) {
  if (id === run.RequeuedAs) return "next try";
  if (id === run.ReplacedBy) return "replacement";
  return run.Retries.includes(id) ? "retry" : "successful run";
}

/** Leads to the run that has done or taken over the work of this one, if there is one. */
function successorButton(run) {
  const id = doneBy(run)?.Id ?? run.Retries.at(-1) ?? run.RequeuedAs ?? run.ReplacedBy;
  return id && h("a", { class: "button primary", href: runUrl(run.Job, id) }, `Open ${successorName(run, id)}`);
}

/** A requeued run is no failure yet. */
const isDismissible = (run) => isOpenFailure(run) && !run.RequeuedAs;

/** Whether an external viewer may only look at the run. A run of an older release lacks `External`, and is open. */
const isOffLimits = (run) => isExternal() && run.LogEvents[0]?.External === false;

/** For a run without `External`, the cause tells. External callers see it only of what an external caller did. */
const wasTriggeredExternally = ({ LogEvents: [enqueued] }) => enqueued?.External ?? enqueued?.Cause === "external";

const hiddenOutputCard = () =>
  card("Output", null, note("This run was not triggered externally, so only callers with a role see what it wrote."));

/** A group whose items were retried one by one still needs its own retry, which starts its follow-ups. */
function retryText(run) {
  if (!run.Progress) return run.Retries.length ? "Retry again" : "Retry";
  if (run.Progress.Failed === 0 || run.SucceededRetry) return null;
  return run.isRepaired ? "Complete the group" : "Retry failed items";
}

function controls(run) {
  const operates = may("operate", run.Job);
  const canRetry = hasEnded(run) && (isExternal() ? wasTriggeredExternally(run) : operates);
  const successor = successorButton(run);
  const needsRetry = run.Status !== "Succeeded" && !successor && !isDismissed(run) && !run.isSuperseded;
  return [
    mayUse("operate", run.Job) && !isOffLimits(run) && run.live && button("Delete", () => deleteRun(run)),
    mayUse("trigger", run.Job) && !isOffLimits(run) && !hasEnded(run) && button("Cancel", () => cancelRun(run)),
    operates && isDismissible(run) && button("Dismiss", () => openRunDismissal(run)),
    mayUse("trigger", run.Job) && button("Trigger with changes", () => openTriggerOf(run.Job, run)),
    operates && isDelayed(run) && button("Start now", () => startRun(run), { kind: "primary" }),
    canRetry && retryText(run) && button(retryText(run), () => retryRun(run, true), { kind: needsRetry && "primary" }),
    successor,
  ];
}

/** A reason to wait. The service names the whole pause after a failed attempt; this adds what is left of it. */
function whyText({ Detail: detail, NextAttemptTimestamp: dueAt }) {
  if (dueAt === undefined) return withLocalTimes(detail);
  const left = dueAt - now();
  return `${attemptsInWords(detail)} (${left < SECOND ? "the next attempt is due" : `${elapsed(left)} left`})`;
}

function whyTitle(run) {
  if (run.live.Why.some((why) => why.Kind === "Stuck")) return "Stuck";
  if (run.live.Why.some((why) => why.Kind === "Stopping")) return "Stopping";
  if (isDelayed(run)) return ["Due ", ago(run.NotBeforeTimestamp), ", at ", time(run.NotBeforeTimestamp)];
  return run.PositionInQueue > 0 ? `Waiting at position ${number(run.PositionInQueue)}` : "Waiting";
}

function whyNotice(run) {
  const reasons = run.live.Why.map((why) =>
    h("li", null, joined([whyText(why), ...why.Ids.map((id) => runLink(null, id))])),
  );
  const estimate = run.live.EstimatedStartTimestamp;
  return notice(
    "why",
    "waiting",
    h("strong", null, whyTitle(run)),
    h("ul", null, reasons, estimate && h("li", null, "Estimated start: ", time(estimate), ", ", ago(estimate), ".")),
  );
}

/** The cause of a failure, and then the name of its reason. Only the history has them as separate fields. */
function causeFirst(run, summary) {
  const failure = run.LogEvents.findLast((each) => each.Type === "RunFailed");
  const detail = failure?.ReplacedBy ? `replaced by the run ${failure.ReplacedBy}` : failure?.Detail;
  const timeout = timeoutText(failure ?? { Reason: run.Reason, Detail: summary.Detail }, run);
  const cause = timeout ?? attemptsInWords(detail ?? "");
  return cause ? [cause[0].toUpperCase() + cause.slice(1), " ", quiet(`(${(failure ?? run).Reason})`)] : null;
}

function dismissalNotice({ At: at, Caller: caller, Reason: reason }) {
  const ending = reason ? `: ${reason}` : ".";
  return notice("dismissal", "neutral", "It was dismissed at ", time(at), caller && ` by ${callerName(caller)}`, ending);
}

const doneNotice = (job, { Id: id, FinishTimestamp: at }) =>
  notice("done", "good", "Its work was done by ", runLink(job, id), " at ", time(at), ".");

function supersededNotice({ Job: job, Schedule: schedule, FinishTimestamp: from }) {
  const later = link(runsUrl({ job, schedule, from }), "a later run");
  return notice("superseded", "neutral", "It needs no retry: ", later, " has taken over its work, or that was given up.");
}

function outcomeNotice(run) {
  const event = (type) => run.Events.findLast((each) => each.Type === type);
  const [failure, deletion] = [event("RunFailed"), event("RunDeleted")];
  return [
    failure && notice("failure", isOpenFailure(run) ? "bad" : "neutral", causeFirst(run, failure) ?? failure.Detail),
    run.SucceededLate && notice("late", "waiting", `It succeeded ${latenessText(run)}.`),
    doneBy(run) && doneNotice(run.Job, doneBy(run)),
    run.isSuperseded && supersededNotice(run),
    isDismissed(run) && dismissalNotice(run.Dismissal),
    run.Status === "ImagePullBackOff" && notice("image", "bad", event("ImageNotPulled")?.Detail ?? run.Reason),
    deletion &&
      notice(
        "deletion",
        "neutral",
        "It was deleted at ",
        time(deletion.At),
        deletion.Caller && ` by ${callerName(deletion.Caller)}`,
        ".",
      ),
    run.Partial &&
      notice(
        "partial",
        "neutral",
        `The history lacks ${statusOf(run) === "Unknown" ? "the end" : "some details"} of this run.`,
      ),
  ];
}

/** One digest if all attempts ran the same image, otherwise one for each attempt whose image is known. */
function imageDigests(run) {
  const starts = run.Events.filter((each) => each.Type === "AttemptStarted");
  const known = starts.filter((each) => each.ImageDigest);
  const digest = (start) => h("code", null, start.ImageDigest);
  if (new Set(starts.map((each) => each.ImageDigest)).size === 1) return known.slice(0, 1).map(digest);
  return known.map((each) => [digest(each), quiet(` in ${each.Detail}`)]);
}

function runFacts(run) {
  const at = (ms) => ms >= 0 && time(ms, fullTime);
  const list = (items) => items?.length > 0 && items.map((item) => h("div", null, item));
  const followUp = ({ Job: job, Id: id, Error: error }) => [
    jobLink(job),
    " ",
    id ? runLink(job, id) : h("span", { class: "bad" }, error),
  ];
  return facts([
    ["Arguments", command(run.Args, 4000)],
    ["Parameters", parameterValues(run.Parameters)],
    ["Item of", run.Group && runLink(null, run.Group)],
    ["Path", run.Path && h("code", null, run.Path)],
    ["Caller", callerName(run.Caller)],
    ["Schedule", run.Schedule && scheduleLink(run.Job, run.Schedule)],
    ["Retry of", run.RetryOf && runLink(run.Job, run.RetryOf)],
    ["Try", run.Requeues && number(run.Requeues + 1)],
    ["Requeued as", run.RequeuedAs && runLink(run.Job, run.RequeuedAs)],
    ["Replaced by", run.ReplacedBy && runLink(run.Job, run.ReplacedBy)],
    ["Retried as", list(run.Retries?.filter((id) => id !== run.RequeuedAs).map((id) => runLink(run.Job, id)))],
    ["Started by", run.Parent && runLink(null, run.Parent)],
    ["Followed by", list(run.FollowUps?.map(followUp))],
    ["Key", run.ConcurrencyKey && link(runsUrl({ concurrencyKey: run.ConcurrencyKey }), run.ConcurrencyKey)],
    ["Priority", run.Priority],
    ["Scheduled for", at(run.ScheduledTimestamp)],
    ["Day", run.ScheduledDate && link(runsUrl({ job: run.Job, day: run.ScheduledDate }), run.ScheduledDate)],
    ["Triggered", at(run.InQueueTimestamp)],
    ["Due", at(run.NotBeforeTimestamp)],
    ["Deadline", at(run.DoneByTimestamp)],
    [hasStarted(run) ? "Started" : "Got a slot", at(run.StartTimestamp)],
    ["Ended", at(run.FinishTimestamp)],
    ["Waited", waitedFor(run)],
    ["Ran", ranFor(run)],
    ...usageFacts(run),
    ["Exit code", run.ExitCode],
    ["Image digest", list(imageDigests(run))],
    ["Log store", run.LogsUrl && h("a", { href: run.LogsUrl, target: "_blank", rel: "noreferrer" }, "Open the logs")],
  ]);
}

const resultCard = (run) =>
  card(
    "Result",
    [run.ResultTruncated && badge("Truncated"), run.ResultMasked && badge("Masked")],
    h("pre", { class: "result", tabindex: 0 }, run.Result),
  );

/** The state has an event's fields only as one text. */
const eventSummary = (event) => [event.Type, event.Detail].filter(Boolean).join(": ");

/** `LogEvents` has the fields of `Events`. The latter names a caller only where the event was requested. */
const fullEvents = (run) => run.LogEvents.map((event, at) => ({ ...event, Actor: run.Events[at].Caller }));

const eventsTable = (run) =>
  table(
    [
      { title: "Time", kind: "plain", cell: (event) => time(event.At) },
      {
        title: "Event",
        kind: "text plain wide",
        cell: run.isFromState ? eventSummary : (event) => eventSentence(event, run),
      },
    ],
    run.isFromState ? run.Events : fullEvents(run),
    (event) => event.Index,
    "No events.",
  );

export function runView(query, job, id) {
  const source = new Source(() =>
    loadRun(id, job, source.value).catch((error) => Promise.reject(explainMissingRun(id, error))),
  );
  const comparison = new Source(() => getJson(`runs/${id}/comparison`), 4 * SECOND);
  const work = new WorkStatusSource(id, source);
  const output = new OutputCard(query);

  function draw() {
    const run = source.value;
    return [
      pageHeader(
        [jobLink(run.Job), quiet(" / "), h("span", { class: "id" }, run.Id)],
        [runStatus(run), sequelBadges(run)],
        controls(run),
      ),
      run.live?.Why.length > 0 && whyNotice(run),
      outcomeNotice(run),
      lastTryNotice(run, work.value),
      run.Warnings?.map((warning) => notice(warning, "waiting", `Warning: ${warning}`)),
      withAside(
        [
          run.Progress ? progressCard(run) : attemptProgressCard(run, work.value),
          run.failedItems && failedItemsCard(run, run.failedItems),
          !run.isFromState && card("Timeline", null, phasesChart(run)),
          run.Result && resultCard(run),
          !run.Progress && (isOffLimits(run) ? hiddenOutputCard() : output.draw(run)),
          !run.isFromState && comparisonCard(comparison),
          card("Events", null, eventsTable(run)),
        ],
        [
          card("Details", null, runFacts(run)),
          run.Definition && card("Definition", quiet("As this run had it"), definitionFacts(run.Definition)),
        ],
      ),
    ];
  }

  return {
    title: job ? `${job}/${id}` : id,
    section: "Runs",
    required: [source],
    optional: [comparison, work],
    draw,
    afterDraw: (main) => output.afterDraw(main, source.value),
    pause: () => output.pause(),
  };
}
