// What needs an operator's attention, the most serious first. It lists `GET /attention`, and lost nodes.

import { openDismissal, resume } from "../dialogs/queues.js";
import { getJson } from "../lib/api.js";
import { h, lazy } from "../lib/dom.js";
import { count, DAY, now, number } from "../lib/format.js";
import { isUnreachable, may, service } from "../lib/service.js";
import { changesUrl, runUrl, runsUrl } from "../lib/urls.js";
import { errorText, loadErrors } from "./errors.js";
import { describeLapse, describeRestriction } from "./jobs.js";
import { pageButtons, pageOf } from "./paging.js";
import { describePoolPause } from "./pools.js";
import { runsWithIds } from "./run-ids.js";
import { isDelayed } from "./runs.js";
import { ago, button, card, hasEnded, icon, jobLink, link, quiet, withLocalTimes } from "./widgets.js";

/** Further lines of one kind are folded away. No kind takes the place of another. */
const MAX_OPEN = 5;
const FOLDED_PER_PAGE = 20;

const item = (key, tone, text, control) =>
  h("li", { key }, h("span", { class: tone }, icon(tone === "bad" ? "bad" : "warning")), h("p", null, text), control);

const opens = (href, text, label) => h("a", { class: "button small", href, "aria-label": label }, text);

const DISMISSIBLE = ["RunFailed", "ScheduleSkipped", "WorkLate"];

const dismissal = ({ Kind, Job, Timestamp }) =>
  (DISMISSIBLE.includes(Kind) || (Kind === "SchedulePaused" && now() - Timestamp >= DAY)) &&
  Job &&
  may("operate") &&
  button("Dismiss", () => openDismissal({ Name: Job }), { kind: "small", label: `Dismiss faults of ${Job}` });

/** The response of `GET /attention`, in which each failure has the `error` of its run. */
export async function loadAttention() {
  const entries = await getJson("attention");
  const isFailure = (entry) => entry.Kind === "RunFailed";
  const errors = await loadErrors(entries.filter(isFailure).map((entry) => entry.Subject));
  return entries.map((entry) => (isFailure(entry) ? { ...entry, error: errors.get(entry.Subject) } : entry));
}

/** The unfinished tries that follow the jobs' last failures. `recent` is the response of `GET /jobs/recent`. */
export async function loadNextTries(recent) {
  const lastFailures = recent.map((job) => job.Runs[0]).filter((run) => run.Status === "Failed");
  const failed = await runsWithIds(lastFailures.map((run) => run.Id));
  const tries = await runsWithIds(failed.map((run) => run.RequeuedAs).filter(Boolean));
  return tries.filter((run) => !hasEnded(run));
}

function progressOf(run) {
  if (isDelayed(run)) return ["is due ", ago(run.NotBeforeTimestamp)];
  return run.Status === "Queued" ? "is queued" : "has started";
}

const nextTryOf = (entry, nextTries) =>
  entry.Kind === "RunFailed" && nextTries.find((run) => run.RetryOf === entry.Subject);

/** The job, and the alias of the schedule that the entry is about. */
const owner = ({ Job, Alias }) => [jobLink(Job), Alias && ` (${Alias})`];

const failingSchedules = ({ FailingSchedules, NewestFailing }) =>
  FailingSchedules > 1 &&
  ` ${number(FailingSchedules)} schedules are failing${NewestFailing ? `, the newest is ${NewestFailing}` : ""}.`;

function failing(entry, name, next) {
  const outlook = next && [" Its ", link(runUrl(next.Job, next.Id), "next try"), " ", progressOf(next), "."];
  // The last line alone would mislead about a run that was killed or took too long.
  const cause = entry.error?.line && [" ", quiet(`(${entry.error.cause})`)];
  const failure = [owner(entry), " failed ", ago(entry.Timestamp), cause, "."];
  const text = [failure, outlook, failingSchedules(entry), " ", errorText(entry.error)];
  const control = opens(runUrl(name, entry.Subject), "Open failure", `Open failure of ${entry.Job}`);
  return item(`failing ${entry.Job} ${entry.Subject}`, next ? "waiting" : "bad", text, [control, dismissal(entry)]);
}

const overdue = (job) => item(`overdue ${job.Name}`, "bad", [jobLink(job.Name), " is overdue. ", describeLapse(job)]);

function notPulling(job) {
  const stuck = job.Active.filter((run) => run.Status === "ImagePullBackOff").length;
  const runs = link(runsUrl({ job: job.Name, status: "ImagePullBackOff" }), count(stuck, "run"));
  return stuck > 0 && item(`image ${job.Name}`, "bad", [jobLink(job.Name), " cannot pull its image for ", runs, "."]);
}

function paused(job) {
  const control =
    may("operate") && button("Resume", () => resume(job), { kind: "small", label: `Resume ${job.Name}` });
  return (
    job.Pause &&
    item(`paused ${job.Name}`, "waiting", [jobLink(job.Name), " ", describeRestriction(job.Pause)], control)
  );
}

const limited = (job) =>
  job.Limit && item(`limited ${job.Name}`, "waiting", [jobLink(job.Name), " ", describeRestriction(job.Limit)]);

const pausedPool = (pool) =>
  pool.Pause &&
  item(`pool ${pool.Name}`, "waiting", describePoolPause(pool), opens(runsUrl({ status: "Queued" }), "Queued runs"));

const lostNode = (name) =>
  item(`node ${name}`, "bad", `The node ${name} is unreachable.`, opens(changesUrl({ kind: "Member" }), "Changes"));

// The subject of WorkLate is a schedule if no run is unfinished. Only the remedy tells the two apart.
const isAboutRun = ({ Kind, Remedy }) =>
  Kind === "RunStuck" || Kind === "RunWarned" || (Kind === "WorkLate" && /slimjobs (show|cancel) /.test(Remedy));

function withCommand(remedy) {
  const [, advice, command] = remedy.match(/^(|.*: )(slimjobs .*)$/) ?? [];
  return command ? [advice, h("code", null, command)] : remedy;
}

function plain(entry) {
  const { Kind, Severity, Job, Text, Remedy, Subject, Nodes } = entry;
  const text = [
    Severity === "Notice" && "Notice: ",
    Job && [owner(entry), ": "],
    withLocalTimes(Text),
    Nodes.length > 0 && ` (reported by ${Nodes.join(", ")})`,
    Remedy && ["; ", withCommand(Remedy)],
  ];
  const control =
    isAboutRun(entry) && Subject ? opens(runUrl(Job, Subject), "Open run") : !Remedy && opens(changesUrl(), "Changes");
  const tone = Severity === "Fault" && Kind !== "HarmlessProblem" ? "bad" : "waiting";
  return item(`${Job} ${Subject} ${Text}`, tone, text, [control, dismissal(entry)]);
}

/** The kinds whose lines take details and controls from the job's status, if that is up to date. */
const JOB_LINES = {
  JobOverdue: (job) => job.OverdueSinceTimestamp >= 0 && overdue(job),
  ImageNotPulled: notPulling,
  QueuePaused: paused,
  QueueLimited: limited,
};

/** Faults of other kinds come before these. */
const ORDER = ["PoolPaused", "JobOverdue", "ImageNotPulled", "RunFailed", "QueuePaused", "QueueLimited"];

const rank = (entry) => (entry.Severity === "Fault" ? ORDER.indexOf(entry.Kind) : ORDER.length);

/** An entry with all else that its line shows. */
function withDetails(entry, state, recent, nextTries) {
  if (entry.Kind === "RunFailed") {
    const { Job: name } = recent?.get(entry.Job)?.find((run) => run.Id === entry.Subject) ?? entry;
    const next = nextTryOf(entry, nextTries);
    return { entry, name, next, isNextDelayed: next && isDelayed(next) };
  }
  const pool = entry.Kind === "PoolPaused" && state.Pools?.find((each) => each.Name === entry.Subject);
  return { entry, pool, job: JOB_LINES[entry.Kind] && state.Definitions.find((each) => each.Name === entry.Job) };
}

function line({ entry, name, next, pool, job }) {
  if (entry.Kind === "RunFailed") return failing(entry, name, next);
  return (pool && pausedPool(pool)) || (job && JOB_LINES[entry.Kind](job)) || plain(entry);
}

const lines = (...items) => h("ul", { class: "problems" }, items);

/**
 * The card "Needs attention", or null if nothing does.
 *
 * @param {Map<string, object[]>} [recent] the latest ended runs of each job
 */
export function problemsCard(attention, state, recent, nextTries = []) {
  const lost = service.cluster?.Leader ? service.cluster.Members.filter(isUnreachable).map(({ Name }) => Name) : [];
  const hasOwnLine = ({ Kind, Subject }) => Kind === "MemberUnreachable" && lost.includes(Subject);
  const requeued = new Set(nextTries.map((run) => run.RetryOf));
  const hasNextTry = (entry) => entry.Kind === "RunFailed" && requeued.has(entry.Subject);
  const entries = (attention.value ?? [])
    .filter((entry) => !hasOwnLine(entry))
    .toSorted((one, other) => rank(one) - rank(other) || hasNextTry(one) - hasNextTry(other));
  const whyUnknown = !attention.value && attention.error?.message;
  if (!lost.length && !whyUnknown && !entries.length) return null;
  const kinds = [...Map.groupBy(entries, (entry) => `${entry.Severity} ${entry.Kind}`).values()];
  const rest = kinds.flatMap((same) => same.slice(MAX_OPEN));
  const page = pageOf(rest, FOLDED_PER_PAGE, "attentionPage");
  const [open, folded] = [kinds.flatMap((same) => same.slice(0, MAX_OPEN)), page.items].map((some) =>
    some.map((entry) => withDetails(entry, state, recent, nextTries)),
  );
  return lazy(card("Needs attention"), [lost, whyUnknown, open, folded, page], () => [
    lines(
      lost.map(lostNode),
      whyUnknown && item("unknown", "bad", `This list cannot be read: ${whyUnknown}`),
      open.map(line),
    ),
    rest.length > 0 &&
      h(
        "details",
        null,
        h("summary", null, `${number(rest.length)} more`),
        lines(folded.map(line)),
        pageButtons(page, "what needs attention"),
      ),
  ]);
}
