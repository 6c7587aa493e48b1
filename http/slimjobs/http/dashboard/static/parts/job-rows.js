// Reads the overview's page of jobs from `GET /jobs/overview`. The node searches and sorts them as the URL asks.

import { getJson, getNewPage } from "../lib/api.js";
import { SECOND, now } from "../lib/format.js";
import { redraw, service } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { currentUrl } from "../lib/urls.js";
import { loadErrors } from "./errors.js";
import { explainWaits } from "./unstarted.js";

/**
 * @typedef {import("../charts/lanes.js").Axis} Axis
 * @typedef {{step: number, steps: number}} Period
 * @typedef {{q: string, sort: string, page: number}} Choice what the viewer has asked for
 * @typedef {object} JobRows
 * @property {any} overview the response
 * @property {Axis} axis
 * @property {number} page the chosen page, or the last one if there are fewer
 * @property {{from: number, to: number}[]} gaps the periods that the history lacks
 * @property {{Id: string}[]} inputs the runs in `Started` and `Queue`, with their arguments
 * @property {import("./unstarted.js").Run[]} unstarted runs of `Unstarted`, with their causes
 */

export const PAGE_SIZE = 20;
export const MAX_SEARCH_LENGTH = 100;
const MAX_PAGE = 10_000;

/** The values of `sort` in the URL, with their titles. */
export const ORDERS = new Map([
  ["", "Failing first"],
  ["name", "By name"],
  ["failed", "By failure rate"],
  ["running", "By active runs"],
  ["queued", "By queued runs"],
  ["ended", "By last end"],
  ["next", "By next run"],
]);

/** The axis moves in steps of this share of the period, which is a minute for 24 hours and less than a pixel. */
const AXIS_STEP = 1 / 1440;
const MIN_AXIS_STEP_MS = 2 * SECOND;

/**
 * The period, and a quarter as much of the future. The times are rounded, so that tabs share one response.
 *
 * @param {Period} period
 * @returns {Axis}
 */
function axisOf({ step, steps }) {
  const past = step * steps;
  const unit = Math.max(MIN_AXIS_STEP_MS, Math.round(past * AXIS_STEP));
  const present = Math.floor(now() / unit) * unit;
  return { from: present - past, now: present, to: present + past / 4 };
}

/** @returns {Choice} */
export function choiceInUrl() {
  const { q = "", sort, page } = currentUrl().query;
  return {
    q: q.trim().slice(0, MAX_SEARCH_LENGTH),
    sort: ORDERS.has(sort) ? sort : "",
    page: Math.max(1, Math.min(Math.trunc(Number(page)) || 1, MAX_PAGE)),
  };
}

/**
 * Only the history has the inputs of runs. The runs are shown without them if it does not answer.
 *
 * @param {{Id: string}[]} runs
 * @param {{Id: string}[]} known
 * @returns {Promise<{Id: string}[]>}
 */
async function loadInputs(runs, known) {
  const ids = runs.map((run) => run.Id);
  const isKnown = ids.every((id) => known.some((run) => run.Id === id));
  return isKnown ? known : getJson("runs", { id: ids.join() }).catch(() => known);
}

/** Exit codes from this one on mean that a program was killed or could not start. */
const FIRST_SPECIAL_EXIT_CODE = 126;

const UNCLEAR_REASONS = ["BackoffLimitExceeded", "DeadlineExceeded"];

/**
 * Adds the `cause` to each last run whose exit code may mislead. Only its error tells "out of memory" from "exit 137".
 * Likewise, only the error of a timeout tells whether the run had started.
 *
 * @param {any} overview
 */
async function withCauses(overview) {
  /** @type {any[]} */
  const jobs = overview.Jobs;
  const failed = jobs.map((job) => job.LastRun).filter((run) => UNCLEAR_REASONS.includes(run?.Reason));
  const unclear = failed.filter((run) => !run.ExitCode || run.ExitCode >= FIRST_SPECIAL_EXIT_CODE);
  const errors = await loadErrors(unclear.map((run) => run.Id));
  return { ...overview, Jobs: jobs.map((job) => ({ ...job, cause: errors.get(job.LastRun?.Id)?.cause })) };
}

/**
 * @param {Choice} choice
 * @param {Axis} axis
 * @param {string} [jobs]
 */
async function loadPage(choice, axis, jobs) {
  let page = choice.page;
  for (;;) {
    const paging = { offset: (page - 1) * PAGE_SIZE, limit: PAGE_SIZE };
    const query = { jobs, q: choice.q, sort: choice.sort, ...paging, from: axis.from, to: axis.to };
    const { items: overview, gaps } = await getNewPage("jobs/overview", query);
    const lastPage = Math.max(1, Math.ceil(overview.Total / PAGE_SIZE));
    if (page <= lastPage) return { overview: await withCauses(overview), axis, page, gaps };
    page = lastPage;
  }
}

/**
 * A source of the rows, and `followUrl`, which the view calls after each drawing.
 *
 * Typing in the search changes the URL but keeps the view. A source has only one read under way, so responses cannot
 * overtake each other. If the choice changes during a read, the next one begins as soon as that has ended.
 *
 * @param {Period} period
 * @param {string} [jobs] patterns
 */
export function jobRowsSource(period, jobs) {
  let wanted = choiceInUrl();
  let asked = wanted;
  /** @type {Source<JobRows>} */
  const source = new Source(async () => {
    asked = wanted;
    const rows = await loadPage(asked, axisOf(period), jobs);
    const oldest = [...rows.overview.Started, ...rows.overview.Queue];
    const unstarted = await explainWaits(rows.overview.Unstarted);
    return { ...rows, unstarted, inputs: await loadInputs(oldest, source.value?.inputs ?? []) };
  });

  async function followUrl() {
    wanted = choiceInUrl();
    if (JSON.stringify(wanted) === JSON.stringify(asked)) return;
    source.invalidate();
    if (await source.update(service.index)) redraw();
  }

  return { source, followUrl };
}
