// What needs an operator's attention, the most serious first. It lists what `slimjobs status` does, and lost nodes.

import { resume } from "../dialogs/queues.js";
import { getJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { isUnreachable, may, service } from "../lib/service.js";
import { changesUrl, runUrl, runsUrl } from "../lib/urls.js";
import { describeLapse, describeRestriction } from "./jobs.js";
import { describePoolPause } from "./pools.js";
import { isDelayed } from "./runs.js";
import { ago, button, hasEnded, icon, jobLink, link, withLocalTimes } from "./widgets.js";

/** Further lines of one kind are folded away. No kind takes the place of another. */
const MAX_OPEN = 5;

/** The most ids that `GET /runs` takes. */
const MAX_IDS = 200;

const item = (key, tone, text, control) =>
  h("li", { key }, h("span", { class: tone }, icon(tone === "bad" ? "bad" : "warning")), h("p", null, text), control);

const opens = (href, text, label) => h("a", { class: "button small", href, "aria-label": label }, text);

const runsWithIds = (ids) =>
  ids.length ? getJson("runs", { id: ids.slice(0, MAX_IDS).join(), limit: MAX_IDS }) : [];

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

function failing(job, [last], nextTries) {
  if (last?.Status !== "Failed") return null;
  const next = nextTries.find((run) => run.RetryOf === last.Id);
  const outlook = next && [" Its ", link(runUrl(next.Job, next.Id), "next try"), " ", progressOf(next), "."];
  const text = [jobLink(job.Name), " failed ", ago(last.FinishTimestamp), ".", outlook];
  const control = opens(runUrl(last.Job, last.Id), "Open failure", `Open failure of ${job.Name}`);
  return { isFinal: !next, element: item(`failing ${job.Name}`, next ? "waiting" : "bad", text, control) };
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

/** The service's own problems. Overdue jobs are left out, because they have a line with a link to the job. */
function serviceProblems({ Problems: problems, HarmlessProblems: harmless = [] }, overdueJobs) {
  const toneOf = (text) => (harmless.includes(text) ? "waiting" : "bad");
  return problems
    .filter((text) => !overdueJobs.some((job) => text.startsWith(`Job '${job.Name}' is overdue`)))
    .map((text) => item(text, toneOf(text), withLocalTimes(text), opens(changesUrl(), "Changes")));
}

/** @param {(job: string) => object[]} recentOf the latest ended runs of a job */
export function problemList(state, recentOf, nextTries = []) {
  const { Definitions: jobs, Pools: pools = [] } = state;
  const members = service.cluster?.Leader ? service.cluster.Members : [];
  const overdueJobs = jobs.filter((job) => job.OverdueSinceTimestamp >= 0);
  const failures = jobs.map((job) => failing(job, recentOf(job.Name), nextTries)).filter(Boolean);
  const kinds = [
    members.filter(isUnreachable).map(lostNode),
    serviceProblems(state, overdueJobs),
    pools.map(pausedPool),
    overdueJobs.map(overdue),
    jobs.map(notPulling),
    failures.toSorted((one, other) => other.isFinal - one.isFinal).map(({ element }) => element),
    jobs.map(paused),
    jobs.map(limited),
  ].map((items) => items.filter(Boolean));
  const shown = kinds.flatMap((items) => items.slice(0, MAX_OPEN));
  if (!shown.length) return null;
  const rest = kinds.flatMap((items) => items.slice(MAX_OPEN));
  return [
    h("ul", { class: "problems" }, shown),
    rest.length > 0 &&
      h("details", null, h("summary", null, `${rest.length} more`), h("ul", { class: "problems" }, rest)),
  ];
}
