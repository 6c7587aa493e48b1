// What needs an operator's attention, the most serious first. It lists `GET /attention`, and lost nodes.

import { openDismissal, resume } from "../dialogs/queues.js";
import { getJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { isUnreachable, may, service } from "../lib/service.js";
import { changesUrl, runUrl, runsUrl } from "../lib/urls.js";
import { MAX_IDS, errorText, loadErrors } from "./errors.js";
import { describeLapse, describeRestriction } from "./jobs.js";
import { describePoolPause } from "./pools.js";
import { isDelayed } from "./runs.js";
import { ago, button, hasEnded, icon, jobLink, link, quiet, withLocalTimes } from "./widgets.js";

/** Further lines of one kind are folded away. No kind takes the place of another. */
const MAX_OPEN = 5;

const item = (key, tone, text, control) =>
  h("li", { key }, h("span", { class: tone }, icon(tone === "bad" ? "bad" : "warning")), h("p", null, text), control);

const opens = (href, text, label) => h("a", { class: "button small", href, "aria-label": label }, text);

const DISMISSIBLE = ["RunFailed", "ScheduleSkipped", "WorkLate"];

const dismissal = ({ Kind, Job }) =>
  DISMISSIBLE.includes(Kind) &&
  Job &&
  may("operate") &&
  button("Dismiss", () => openDismissal({ Name: Job }), { kind: "small", label: `Dismiss faults of ${Job}` });

const runsWithIds = (ids) =>
  ids.length ? getJson("runs", { id: ids.slice(0, MAX_IDS).join(), limit: MAX_IDS }) : [];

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

function failing(entry, recent, next) {
  const outlook = next && [" Its ", link(runUrl(next.Job, next.Id), "next try"), " ", progressOf(next), "."];
  // The last line alone would mislead about a run that was killed or took too long.
  const cause = entry.error?.line && [" ", quiet(`(${entry.error.cause})`)];
  const text = [jobLink(entry.Job), " failed ", ago(entry.Timestamp), cause, ".", outlook, " ", errorText(entry.error)];
  const { Job: name } = recent.find((run) => run.Id === entry.Subject) ?? entry;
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

const lostNode = ({ Name }) =>
  item(`node ${Name}`, "bad", `The node ${Name} is unreachable.`, opens(changesUrl({ kind: "Member" }), "Changes"));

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
    Job && [jobLink(Job), ": "],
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

/** @param {(job: string) => object[]} recentOf the latest ended runs of a job */
export function problemList(attention, state, recentOf, nextTries = []) {
  const jobs = new Map(state.Definitions.map((job) => [job.Name, job]));
  const lost = service.cluster?.Leader ? service.cluster.Members.filter(isUnreachable) : [];
  const hasOwnLine = ({ Kind, Subject }) => Kind === "MemberUnreachable" && lost.some(({ Name }) => Name === Subject);
  const hasNextTry = (entry) => Boolean(nextTryOf(entry, nextTries));
  function line(entry) {
    if (entry.Kind === "RunFailed") return failing(entry, recentOf(entry.Job), nextTryOf(entry, nextTries));
    const pool = entry.Kind === "PoolPaused" && state.Pools?.find((each) => each.Name === entry.Subject);
    const job = jobs.get(entry.Job);
    return (pool && pausedPool(pool)) || (job && JOB_LINES[entry.Kind]?.(job)) || plain(entry);
  }
  const entries = (attention.value ?? [])
    .filter((entry) => !hasOwnLine(entry))
    .toSorted((one, other) => rank(one) - rank(other) || hasNextTry(one) - hasNextTry(other));
  const isUnknown = attention.error && !attention.value;
  const kinds = [
    lost.map(lostNode),
    isUnknown ? [item("unknown", "bad", `This list cannot be read: ${attention.error.message}`)] : [],
    ...[...Map.groupBy(entries, (entry) => `${entry.Severity} ${entry.Kind}`).values()].map((same) => same.map(line)),
  ];
  const shown = kinds.flatMap((items) => items.slice(0, MAX_OPEN));
  if (!shown.length) return null;
  const rest = kinds.flatMap((items) => items.slice(MAX_OPEN));
  return [
    h("ul", { class: "problems" }, shown),
    rest.length > 0 &&
      h("details", null, h("summary", null, `${rest.length} more`), h("ul", { class: "problems" }, rest)),
  ];
}
