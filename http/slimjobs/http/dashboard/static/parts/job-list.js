// The overview's list of jobs: for each one its last outcome, its lane on the shared time axis, and its next time.

import { isScheduledTime, laneAxis, laneChart, laneLegend } from "../charts/lanes.js";
import { openTriggerOf } from "../dialogs/trigger.js";
import { causeText } from "../lib/causes.js";
import { describeSchedule } from "../lib/cron.js";
import { h, lazy } from "../lib/dom.js";
import { MINUTE, SECOND, ZONE, count, duration, number, shortTime } from "../lib/format.js";
import { isExternal, may, mayUse } from "../lib/service.js";
import { currentUrl, jobUrl, queryString, runUrl, runsUrl, scheduleUrl } from "../lib/urls.js";
import { absence } from "./absence.js";
import { withLinks } from "./description.js";
import { MAX_SEARCH_LENGTH, ORDERS, PAGE_SIZE, choiceInUrl } from "./job-rows.js";
import { DEFAULT_JOB, heldRemark, jobBadges } from "./jobs.js";
import { changeQuery, pageButtons } from "./paging.js";
import { ACTIVE, WITHOUT_ATTEMPT, latenessText } from "./runs.js";
import {
  ago,
  badge,
  button,
  buttons,
  card,
  hiddenText,
  icon,
  jobLink,
  joined,
  lazyTable,
  link,
  note,
  quiet,
  select,
  status,
  statusOf,
} from "./widgets.js";

/**
 * @typedef {any} Job one of the `Jobs` of `GET /jobs/overview`
 * @typedef {import("../charts/lanes.js").Axis} Axis
 * @typedef {import("../charts/lanes.js").Mark} Mark
 */

const MAX_JOBS_WITHOUT_SEARCH = 10;

/** A smaller difference from the usual duration is noise, however short the job is. */
const MIN_DIFFERENCE_MS = 3 * SECOND;

/** From this duration on, a row leaves out the seconds. */
const WHOLE_MINUTES_FROM_MS = 10 * MINUTE;

/** @type {Record<string, string>} The filter of Runs for a band of these kinds. */
const BAND_STATUSES = { Failed: "Failed", Running: ACTIVE };

/**
 * The name that all runs of a definition have, if there is one.
 *
 * @param {Job} job
 */
const ownName = (job) => (job.Name === DEFAULT_JOB ? null : job.Name);

/** @param {Job} job */
const schedulesUrl = (job) => `#schedules${queryString({ job: ownName(job) })}`;

/**
 * The second line of a cell. It may be cut at the cell's edge, so its tooltip has all of it.
 *
 * @param {string} name its class
 * @param {unknown} content
 */
function secondLine(name, content) {
  const line = h("div", { class: `second-line ${name}` }, content);
  line.dataset.tip = line.textContent ?? "";
  return line;
}

/** @param {Job} job */
function nameCell(job) {
  /** @type {(total: number, word: string, tone: string, statuses: string) => unknown} */
  const counter = (total, word, tone, statuses) => {
    const href = runsUrl({ job: ownName(job), status: statuses });
    return total > 0 && h("a", { class: `badge ${tone}`, href }, `${number(total)} ${word}`);
  };
  const running = counter(job.Occupied - job.Unstarted, "running", "busy", ACTIVE);
  const unstarted = counter(job.Unstarted, "not started", "waiting", WITHOUT_ATTEMPT);
  const queued = counter(job.Queued, "queued", "neutral", "Queued");
  return [
    h("div", { class: "job-name" }, jobLink(job.Name), jobBadges(job), running, unstarted, queued),
    job.Description && secondLine("job-summary", withLinks(job.Description)),
  ];
}

/**
 * How long the last run took; null if it never started.
 *
 * @param {Job} job
 */
const lastDuration = ({ LastRun: run }) => (run?.StartTimestamp >= 0 ? run.FinishTimestamp - run.StartTimestamp : null);

/**
 * How much longer than usual the last run took, or shorter if negative. It is 0 unless they differ by half or more.
 *
 * @param {Job} job
 */
function deviation(job) {
  const last = lastDuration(job);
  const usual = job.UsualMilliseconds;
  if (last === null || usual === null) return 0;
  return Math.abs(last - usual) >= Math.max(usual / 2, MIN_DIFFERENCE_MS) ? last - usual : 0;
}

/** @param {Job} job */
const tookLong = (job) => job.LastRun?.Status === "Succeeded" && deviation(job) > 0;

/** @param {number} ms */
const roughly = (ms) => duration(ms < WHOLE_MINUTES_FROM_MS ? ms : Math.round(ms / MINUTE) * MINUTE);

/**
 * "40 s", or "exit 1 after 2 s, usually 11 min".
 *
 * @param {Job} job
 */
function lastRunText(job) {
  const last = lastDuration(job);
  const cause = job.LastRun.Status === "Failed" ? (job.cause ?? causeText(job.LastRun)) : "";
  const causeHasDuration = job.LastRun.Reason === "DeadlineExceeded";
  const took = last !== null && !causeHasDuration && roughly(last);
  const usual = deviation(job) !== 0 && `usually ${roughly(job.UsualMilliseconds)}`;
  const outcome = cause ? joined([cause, took], " after ").join("") : took && `took ${took}`;
  return joined([job.LastRun.SucceededLate && latenessText(job.LastRun), outcome, usual], ", ").join("");
}

/**
 * The service also counts the times that it keeps trying to start. That is in vain if their schedule cannot run.
 *
 * @param {Job} job
 */
const itemsUnderWay = (job) => (job.CannotRun ? 0 : job.MissingItems.UnderWay);

/**
 * "4 items are missing, 1 under way", or "the run for 02:15:00 is missing".
 *
 * @param {Job} job
 */
function missingText(job) {
  const total = job.MissingItems.Total;
  const times = job.Missing;
  const underWay = itemsUnderWay(job);
  const state = underWay === total ? "being run again" : "missing";
  if (total === 1) return `${times ? `the run for ${shortTime(times.ScheduledTimestamp)}` : "1 item"} is ${state}`;
  const part = underWay > 0 && underWay < total ? `, ${number(underWay)} under way` : "";
  return `${count(total, "item")} are ${state}${part}`;
}

/**
 * Only missing work makes a job red. A last run that has failed stands for that work while nothing newer is missing.
 *
 * @param {Job} job
 */
function lastRunCell(job) {
  const { LastRun: run, MissingItems: missing } = job;
  const isUnderWay = missing && itemsUnderWay(job) === missing.Total;
  if (missing && (isUnderWay || !run || missing.Run !== run.Id)) {
    const word = isUnderWay ? status("Under way", "busy") : status("Missing", "bad");
    const outcome = h("div", null, link(jobUrl(missing.Job), word), " ", quiet(ago(missing.Timestamp)));
    return [outcome, secondLine("", missingText(job))];
  }
  // An external viewer does not see the runs from a time when the job was private.
  if (!run) return !isExternal() && quiet("None yet");
  const text = joined([lastRunText(job), missing?.Total > 1 && missingText(job)], "; ").join("");
  const isHarmless = run.Status === "Failed" && !missing && mayUse("read"); // the role `trigger` gets no missing work
  const word = status(job.Dismissed ? "Dismissed" : statusOf(run), isHarmless ? "neutral" : undefined);
  return [
    h("div", null, link(runUrl(run.Job, run.Id), word), " ", quiet(ago(run.FinishTimestamp))),
    tookLong(job) ? secondLine("waiting", [icon("warning"), text]) : secondLine("", text),
  ];
}

/**
 * @param {Job} job
 * @param {Mark} mark
 */
function markUrl(job, mark) {
  if (isScheduledTime(mark)) {
    const owner = job.Schedule?.Name ?? ownName(job);
    return mark.Id && owner ? scheduleUrl(owner, mark.Id) : schedulesUrl(job);
  }
  if (mark.Id) return runUrl(ownName(job), mark.Id);
  // Runs cannot select the names without a definition. The status at least leaves out other jobs' unfinished runs.
  const status = !ownName(job) && mark.Kind === "Succeeded" ? mark.Kind : BAND_STATUSES[mark.Kind];
  return runsUrl({ job: ownName(job), status, from: mark.From, to: mark.To + 1 });
}

/**
 * Runs has no filter for the names without a definition, so their bands say what they open instead.
 *
 * @param {Job} job
 * @param {Mark} mark
 */
const remarkOf = (job, mark) =>
  ownName(job) || mark.Id || isScheduledTime(mark) ? undefined : "Opens the runs of all jobs in that time";

/**
 * @param {Job} job
 * @returns {Mark[]}
 */
function marksOf(job) {
  /** @type {Mark[]} */
  const marks = job.Lane ?? [];
  return marks.map((mark) => ({
    ...mark,
    isUnstarted: mark.Kind === "Running" && job.Unstarted > 0 && job.Unstarted === job.Occupied,
    isDismissed: job.Dismissed && mark.Id === job.LastRun?.Id,
    isLong: tookLong(job) && mark.Id === job.LastRun.Id,
    remark: remarkOf(job, mark),
  }));
}

/**
 * @param {Job} job
 * @param {Axis} axis
 */
function laneCell(job, axis) {
  if (!job.Lane) return quiet("The history is not available.");
  return laneChart(axis, marksOf(job), (mark) => markUrl(job, mark));
}

/** @param {Job} job */
function nextText({ NextTimestamp: next, Schedule: schedule, CannotRun: cannotRun, isNext, isHeld }) {
  if (next !== null) return [ago(next), isNext && badge("next", "busy"), isHeld && heldRemark()];
  if (cannotRun) return badge("Cannot run", "bad");
  if (schedule?.Paused) return "Paused";
  return quiet(schedule?.Ended ? "Ended" : "None");
}

/** @param {Job} job */
function nextCell(job) {
  if (!job.ScheduleCount) return null;
  const schedule = job.Schedule;
  const schedules = schedule
    ? link(scheduleUrl(schedule.Name, schedule.Id), scheduleText(schedule))
    : link(schedulesUrl(job), count(job.ScheduleCount, "schedule"));
  return [h("div", null, nextText(job)), secondLine(schedule ? "one-schedule" : "", schedules)];
}

/**
 * The schedule in words. Its zone is named only if the times would otherwise mislead the viewer.
 *
 * @param {{Schedule: string, TimeZone: string}} schedule
 */
function scheduleText(schedule) {
  const withoutZone = describeSchedule({ ...schedule, TimeZone: "" });
  const needsZone = schedule.TimeZone !== ZONE && !/^Every (\d+ )?minutes?$|^Every hour$/.test(withoutZone);
  return needsZone ? describeSchedule(schedule) : withoutZone;
}

/** @param {Job} job */
function triggerCell(job) {
  const options = { kind: "small", label: `Trigger ${job.Name}`, key: "trigger" };
  return job.CanTrigger && mayUse("trigger", job.Name) && button("Trigger", () => openTriggerOf(job.Name), options);
}

/**
 * Sets `isNext` for the jobs that are due first, unless that is all of those with a next time. Paused jobs have none.
 *
 * @param {Job[]} jobs
 */
function withNextMarked(jobs) {
  const times = jobs.filter((job) => !job.isHeld && job.NextTimestamp !== null).map((job) => job.NextTimestamp);
  const first = Math.min(...times);
  if (times.every((next) => next === first)) return jobs;
  return jobs.map((job) => (job.NextTimestamp === first && !job.isHeld ? { ...job, isNext: true } : job));
}

/**
 * @param {Job[]} jobs
 * @param {Axis} axis
 */
function jobsTable(jobs, axis) {
  const laneHead = [hiddenText("Timeline"), laneAxis(axis)];
  /** @type {(false | {title: string, kind: string, cell: (job: Job) => unknown, head?: unknown, axis?: Axis})[]} */
  const columns = [
    { title: "Job", kind: "lead job-cell", cell: nameCell },
    { title: "Last run", kind: "plain last-cell", cell: lastRunCell },
    // The axis is part of the column, so that every row is built again when it moves.
    { title: "Timeline", kind: "plain lane-cell", head: laneHead, axis, cell: (job) => laneCell(job, axis) },
    jobs.some((job) => job.ScheduleCount) && { title: "Next run", kind: "plain next-cell", cell: nextCell },
    mayUse("trigger") && { title: "Actions", kind: "controls corner", cell: triggerCell },
  ];
  return lazyTable(columns, jobs, (/** @type {Job} */ job) => job.Name);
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
  const search = { type: "search", value: text, maxlength: MAX_SEARCH_LENGTH, placeholder: label, "aria-label": label };
  return buttons(
    (jobs > MAX_JOBS_WITHOUT_SEARCH || text) && h("input", { ...search, on: { input: store("q") } }),
    jobs > 1 && select({ "aria-label": "Order of the jobs", on: { change: store("sort") } }, [...ORDERS], sort),
  );
}

/** @param {number} jobs how many there are, whatever the search is */
function emptyNote(jobs) {
  if (jobs) return note(absence("No job has such a name or description."));
  const command = h("code", null, "slimjobs import");
  const advice = may("admin") && [" Declare them in the jobs configuration. ", command, " makes one from a crontab."];
  return note(absence("There are no jobs."), advice);
}

/** @param {import("./job-rows.js").JobRows} rows */
export function jobsCard({ overview, axis, page: current }) {
  const { Total: total, Totals: totals } = overview;
  const listed = overview.Jobs.map((/** @type {Job} */ job) =>
    overview.PausedJobs.includes(job.Name) ? { ...job, isHeld: true } : job,
  );
  // Only a page with all jobs can tell which of them runs next.
  const jobs = listed.length === totals.Jobs ? withNextMarked(listed) : listed;
  const text = currentUrl().query.q ?? "";
  const { sort } = choiceInUrl();
  const page = { items: jobs, parameter: "page", current, size: PAGE_SIZE, total };
  const howMany = total === totals.Jobs ? `${number(total)} in all` : `${number(total)} of ${number(totals.Jobs)}`;
  const counter = h("span", { class: "quiet job-count" }, totals.Jobs > 0 && howMany);
  const element = card("Jobs", [counter, laneLegend(jobs.flatMap(marksOf)), controls(totals.Jobs, text, sort)]);
  element.classList.add("job-list");
  return lazy(element, [page, axis, totals.Jobs, text, sort], () => [
    jobs.length ? jobsTable(jobs, axis) : emptyNote(totals.Jobs),
    pageButtons(page, "jobs"),
  ]);
}
