// The overview's list of jobs. Its search, order and page are in the URL.

import { outcomeStrip } from "../charts/strip.js";
import { openTrigger } from "../dialogs/trigger.js";
import { h, lazy } from "../lib/dom.js";
import { count, number, percent } from "../lib/format.js";
import { currentUrl, runsUrl } from "../lib/urls.js";
import { absence } from "./absence.js";
import { withLinks } from "./description.js";
import { DEFAULT_JOB, canTrigger, jobBadges, nextInstant, oldestWait, slotsMeter, usableSlots } from "./jobs.js";
import { changeQuery, pageButtons, pageOf } from "./paging.js";
import { totals } from "./period.js";
import { ago, button, buttons, card, jobLink, lazyTable, link, note, quiet, select, statusOf } from "./widgets.js";

/**
 * @typedef {any} Job one of the `Definitions` of `GET /jobs/status`
 * @typedef {{succeeded: number, failed: number}} Totals
 * @typedef {Map<string, {Job: string}[]>} Recent the latest outcomes by definition, also of removed ones
 * @typedef {{from: number, jobRows?: {Job: string}[]}} Stats
 * @typedef {{job: Job, ended: Totals}} Entry `ended` counts the runs of the period
 * @typedef {Entry & {recent: object[], slots: number, wait: string, from?: number}} Row all that a row shows
 */

const PAGE_SIZE = 20;
const MAX_JOBS_WITHOUT_SEARCH = 10;

/** @param {Job} job */
const isFailing = (job) => job.OverdueSinceTimestamp >= 0 || (job.LastEnded && statusOf(job.LastEnded) === "Failed");

/** @param {number} ms */
const orNever = (ms) => (ms >= 0 ? ms : Number.MAX_SAFE_INTEGER);

/**
 * The values of `sort`, each with its title and a rank. The lowest rank comes first, and equal ones stay in the order
 * of their names.
 *
 * @type {Map<string, [string, (entry: Entry) => number]>}
 */
const ORDERS = new Map([
  ["", ["Failing first", ({ job }) => (isFailing(job) ? 0 : 1)]],
  ["name", ["By name", () => 0]],
  ["failed", ["By failure rate", ({ ended }) => (ended.failed ? -ended.failed / (ended.failed + ended.succeeded) : 0)]],
  ["running", ["By active runs", ({ job }) => -job.Occupied]],
  ["queued", ["By queued runs", ({ job }) => -job.Queued]],
  ["ended", ["By last end", ({ job }) => -(job.LastEnded?.FinishTimestamp ?? 0)]],
  ["next", ["By next run", ({ job }) => orNever(nextInstant(job))]],
]);

/**
 * The statistics are by the names of runs. A name without a definition counts for the default job, unless it is that of
 * a removed job. Only `recent` tells the two apart.
 *
 * @param {Job[]} jobs
 * @param {Stats} [stats]
 * @param {Recent} [recent]
 * @returns {Entry[]}
 */
function withTotals(jobs, stats, recent) {
  /** @type {Map<string, object[]>} */
  const rowsByJob = new Map(jobs.map((job) => [job.Name, []]));
  for (const row of stats?.jobRows ?? []) {
    const isUndeclared = !rowsByJob.has(row.Job) && recent && !recent.has(row.Job);
    rowsByJob.get(isUndeclared ? DEFAULT_JOB : row.Job)?.push(row);
  }
  return jobs.map((job) => ({ job, ended: totals(rowsByJob.get(job.Name)) }));
}

/**
 * The name that all runs of a definition have, if there is one.
 *
 * @param {Job} job
 */
const ownName = (job) => (job.Name === DEFAULT_JOB ? null : job.Name);

/** @param {Row} row */
function nameCell({ job }) {
  const text = job.Definition.Description;
  return [jobLink(job.Name), jobBadges(job), text && h("div", { class: "quiet job-summary" }, withLinks(text))];
}

/** @param {Row} row */
function rateCell({ job, ended: { succeeded, failed }, from }) {
  if (!failed) return succeeded > 0 && quiet("0%");
  const href = runsUrl({ job: ownName(job), status: "Failed", from });
  const tip = `${number(failed)} of ${count(failed + succeeded, "run")}`;
  return h("a", { class: "bad", href, "data-tip": tip }, percent(failed, failed + succeeded));
}

/** @param {Row} row */
const queuedCell = ({ job }) =>
  job.Queued > 0 && link(runsUrl({ job: ownName(job), status: "Queued" }), number(job.Queued));

/** @param {Row} row */
function triggerCell({ job }) {
  const options = { kind: "small", label: `Trigger ${job.Name}`, key: "trigger" };
  return canTrigger(job) && button("Trigger", () => openTrigger(job.Name, job.Definition), options);
}

/**
 * A column is left out if no job has a value for it, so all pages have the same columns.
 *
 * @param {Entry[]} entries
 * @param {string} period
 * @returns {(false | {title: string, kind?: string, cell: (row: Row) => unknown})[]}
 */
function columnsFor(entries, period) {
  /** @param {(job: Job) => unknown} has */
  const any = (has) => entries.some(({ job }) => has(job));
  const hasRates = entries.some(({ ended }) => ended.succeeded || ended.failed);
  return [
    { title: "Job", kind: "lead name", cell: nameCell },
    { title: "Recent runs", kind: "plain", cell: (row) => outcomeStrip(row.recent) },
    hasRates && { title: `Failed (${period})`, kind: "number", cell: rateCell },
    { title: "Slots", cell: (row) => slotsMeter(row.job.Occupied, row.slots) },
    any((job) => job.Queued) && { title: "Queued", kind: "number", cell: queuedCell },
    any(oldestWait) && { title: "Oldest wait", kind: "number", cell: (row) => row.wait },
    any((job) => job.LastEnded) && {
      title: "Last ended",
      kind: "number optional",
      cell: ({ job }) => job.LastEnded && ago(job.LastEnded.FinishTimestamp),
    },
    any((job) => nextInstant(job) >= 0) && { title: "Next", kind: "number", cell: ({ job }) => ago(nextInstant(job)) },
    any(canTrigger) && { title: "Actions", kind: "controls corner", cell: triggerCell },
  ];
}

/**
 * @param {number} jobs how many there are
 * @param {string} text
 * @param {string} sort
 */
function controls(jobs, text, sort) {
  /** @type {(name: string) => (event: Event, control: HTMLInputElement) => void} */
  const store = (name) => (_, control) => changeQuery({ [name]: control.value, page: null });
  const label = "Find a job";
  return buttons(
    (jobs > MAX_JOBS_WITHOUT_SEARCH || text) &&
      h("input", { type: "search", value: text, placeholder: label, "aria-label": label, on: { input: store("q") } }),
    jobs > 1 &&
      select(
        { "aria-label": "Order of the jobs", on: { change: store("sort") } },
        [...ORDERS].map(([value, [title]]) => [value, title]),
        sort,
      ),
  );
}

/**
 * @param {Job[]} jobs in the order of their names
 * @param {{pools?: object[], stats?: Stats, recent?: Recent, period: string}} context
 */
export function jobsCard(jobs, { pools, stats, recent, period }) {
  const { q: text = "", sort: wantedSort } = currentUrl().query;
  const sort = ORDERS.has(wantedSort) ? wantedSort : "";
  const [, rank] = /** @type {[string, (entry: Entry) => number]} */ (ORDERS.get(sort));
  const [entries, sought] = [withTotals(jobs, stats, recent), text.trim().toLowerCase()];
  const matches = entries
    .filter(({ job }) => `${job.Name}\n${job.Definition.Description ?? ""}`.toLowerCase().includes(sought))
    .sort((one, other) => rank(one) - rank(other));
  const page = pageOf(matches, PAGE_SIZE, "page");
  const rows = page.items.map(({ job, ended }) => ({
    job,
    ended,
    recent: recent?.get(job.Name) ?? [],
    slots: usableSlots([job], pools),
    wait: oldestWait(job),
    from: ended.failed ? stats?.from : undefined,
  }));
  const columns = columnsFor(entries, period);
  return lazy(card("Jobs", controls(jobs.length, text, sort)), [rows, columns, page, jobs.length, text, sort], () => [
    rows.length
      ? lazyTable(columns, rows, (/** @type {Row} */ row) => row.job.Name)
      : note(absence(jobs.length ? "No job has such a name or description." : "There are no jobs.")),
    pageButtons(page, "jobs"),
  ]);
}
