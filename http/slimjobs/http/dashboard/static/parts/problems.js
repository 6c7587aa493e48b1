// What needs an operator's attention, the most serious first.

import { resume } from "../dialogs/queues.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { isUnreachable, may, service } from "../lib/service.js";
import { runUrl, runsUrl } from "../lib/urls.js";
import { describeRestriction } from "./jobs.js";
import { describePoolPause } from "./pools.js";
import { ago, button, icon, jobLink, link, statusOf, withLocalTimes } from "./widgets.js";

const MAX_OPEN = 6;

/** A job is listed if its last run failed, or this share of its recent ones. */
const FAILING_SHARE = 0.1;

const item = (key, tone, text, control) =>
  h("li", { key }, h("span", { class: tone }, icon(tone === "bad" ? "bad" : "warning")), h("p", null, text), control);

function failing(job, recent) {
  const runs = recent.filter((run) => statusOf(run) !== "Cancelled");
  const failed = runs.filter((run) => run.Status === "Failed");
  const isLast = failed.length > 0 && failed[0] === runs[0];
  if (!isLast && (!failed.length || failed.length / runs.length < FAILING_SHARE)) return null;
  const share =
    runs.length > 1 ? `failed in ${failed.length} of its last ${runs.length} runs, most recently ` : "failed ";
  const text = [jobLink(job.Name), ` ${share}`, ago(failed[0].FinishTimestamp), "."];
  const control = h(
    "a",
    { class: "button small", href: runUrl(failed[0].Job, failed[0].Id), "aria-label": `Open failure of ${job.Name}` },
    "Open failure",
  );
  return { isLast, element: item(`failing ${job.Name}`, isLast ? "bad" : "waiting", text, control) };
}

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

/** @param {(job: string) => object[]} recentOf the latest ended runs of a job */
export function problemList(state, recentOf) {
  const { Definitions: jobs, Problems: problems, Pools: pools = [], HarmlessProblems: harmless = [] } = state;
  const members = service.cluster?.Leader ? service.cluster.Members : [];
  const failures = jobs.map((job) => failing(job, recentOf(job.Name))).filter(Boolean);
  const items = [
    ...members.filter(isUnreachable).map(({ Name }) => item(`node ${Name}`, "bad", `The node ${Name} is unreachable.`)),
    ...problems.map((text) => item(text, harmless.includes(text) ? "waiting" : "bad", withLocalTimes(text))),
    ...pools.map((pool) => pool.Pause && item(`pool ${pool.Name}`, "waiting", describePoolPause(pool))),
    ...jobs.map(notPulling),
    ...failures.toSorted((one, other) => other.isLast - one.isLast).map(({ element }) => element),
    ...jobs.map(paused),
  ].filter(Boolean);
  if (!items.length) return null;
  const rest = items.slice(MAX_OPEN);
  return [
    h("ul", { class: "problems" }, items.slice(0, MAX_OPEN)),
    rest.length > 0 &&
      h("details", null, h("summary", null, `${rest.length} more`), h("ul", { class: "problems" }, rest)),
  ];
}
