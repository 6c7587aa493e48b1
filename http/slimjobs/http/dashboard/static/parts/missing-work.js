// The card "Missing work" of a job or a schedule: one page of `GET /missing`, with what an operator can do about it.

import { openItemDismissal, openJobDismissal, openScheduleDismissal } from "../dialogs/dismissals.js";
import { runAgain, runAllAgain } from "../dialogs/run-again.js";
import { getNewJson } from "../lib/api.js";
import { h, lazy } from "../lib/dom.js";
import { count, number, shortTime } from "../lib/format.js";
import { may, redraw, service } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { runUrl } from "../lib/urls.js";
import { inputOf } from "./parameters.js";
import { pageButtons } from "./paging.js";
import { button, buttons, card, jobLink, joined, link, note, scheduleLink, status, table, time } from "./widgets.js";

/**
 * @typedef {object} Item
 * @property {string} Id
 * @property {string} Job
 * @property {string} Name the name under which it was triggered
 * @property {"Missing" | "UnderWay" | "Paused"} State
 * @property {string} Detail the cause in words
 * @property {boolean} MayHaveRun
 * @property {string | null} [SimilarRun] the run that may have done it, with another idempotency key
 * @property {boolean} [IsInputGone] the history has dropped its run
 * @property {boolean} [IsAbsent] the configuration lacks its job or schedule
 * @property {number} Timestamp
 * @property {string | null} Run its last failed run
 * @property {string | null} NextRun the unfinished run that does its work
 * @property {string | null} Parent for a follow-up, the run before it
 * @property {string | null} Schedule
 * @property {string | null} Alias
 * @property {number | null} ScheduledTimestamp
 * @property {string | null} ScheduledDate
 *
 * @typedef {object} Counts
 * @property {number} Total without the `Paused` ones
 * @property {number} UnderWay
 * @property {number} Paused
 * @property {number} Unknown those that may have run: before a restore, or with another idempotency key
 * @property {number} Counted those that are beyond the list's bounds, and have no item
 * @property {number} [Absent] those that cannot run, since the configuration lacks their job or schedule
 * @property {boolean} HasNewerSuccess
 * @property {Wait[]} [HeldUp] an older node does not tell
 *
 * @typedef {{SinceTimestamp: number, WaitsFor: string[], HasHiddenCause: boolean}} Wait
 *
 * @typedef {Counts & {Items: Item[], Next: string | null}} List
 * @typedef {string | undefined} Cursor
 * @typedef {List & {cursors: Cursor[]}} Shown
 * @typedef {{Id: string, Alias?: string}} Schedule
 */

const TITLE = "Missing work";
const ONLY_COUNTED = "Such work cannot be run again from here. Check it, and then dismiss all.";
const PAGE_SIZE = 10;
const MAX_INPUT_CHARACTERS = 120;

/** @type {(text: string, label: string, click: () => unknown) => HTMLElement} */
const smallButton = (text, label, click) => button(text, click, /** @type {object} */ ({ kind: "small", label }));

/** @param {Item} item */
const inputOfItem = (item) => inputOf(/** @type {any} */ (item), MAX_INPUT_CHARACTERS);

/** @param {Item} item */
const timeOf = (item) => item.ScheduledTimestamp ?? item.Timestamp;

/** @param {Item} item */
const nameOf = (item) => joined([item.Alias ?? inputOfItem(item)?.textContent, shortTime(timeOf(item))], ", ").join("");

/** @param {Item} item */
function stateCell(item) {
  if (item.State === "Paused") return status("Paused", "neutral");
  if (item.State === "Missing" && item.SimilarRun)
    return link(runUrl(null, item.SimilarRun), status("May have run", "waiting"));
  if (item.State === "Missing") return item.MayHaveRun ? status("May have run", "waiting") : status("Missing", "bad");
  return item.NextRun ? link(runUrl(null, item.NextRun), status("Under way", "busy")) : status("Waiting", "waiting");
}

/** @param {Item} item */
function causeCell(item) {
  const run = item.Run ?? item.Parent;
  return run && !item.IsInputGone ? link(runUrl(null, run), item.Detail) : item.Detail;
}

/** @param {Item} item */
const ownerCell = (item) =>
  joined([
    item.Name !== item.Job && item.Name,
    item.Schedule && scheduleLink(item.Job, item.Schedule, item.Alias ?? "Schedule"),
    inputOfItem(item),
  ]);

/** @param {Item} item */
function itemButtons(item) {
  const name = nameOf(item);
  const run = () => runAgain({ job: item.Job, item: item.Id }, `only this item: ${name}`);
  const canRun = item.State !== "UnderWay" && !item.IsInputGone && !item.IsAbsent;
  return buttons(
    canRun && smallButton("Run again", `Run again: ${name}`, run),
    smallButton("Dismiss", `Dismiss: ${name}`, () => openItemDismissal(item, name)),
  );
}

/**
 * @param {List} list
 * @param {string} job
 */
function itemsTable(list, job) {
  /** @type {(false | {title: string, kind: string, cell: (item: Item) => unknown})[]} */
  const columns = [
    { title: "State", kind: "lead", cell: stateCell },
    { title: "Day", kind: "", cell: (item) => item.ScheduledDate },
    { title: "Time", kind: "plain", cell: (item) => time(timeOf(item)) },
    { title: "For", kind: "text plain", cell: ownerCell },
    { title: "Cause", kind: "text plain wide", cell: causeCell },
    may("operate", job) && { title: "Actions", kind: "controls", cell: itemButtons },
  ];
  return table(columns, list.Items, (/** @type {Item} */ item) => item.Id, "", undefined);
}

/**
 * @param {List} list
 * @param {string} job
 * @param {Schedule} [schedule]
 */
function listButtons(list, job, schedule) {
  const total = schedule ? list.Total + list.Paused : list.Total; // a job's retry leaves paused schedules alone
  const ofSchedule = schedule && { Job: job, Schedule: schedule.Id, Alias: schedule.Alias };
  const dismiss = () => (ofSchedule ? openScheduleDismissal(ofSchedule) : openJobDismissal(job));
  const needsRun = total > list.UnderWay + list.Counted + (list.Absent ?? 0);
  return buttons(
    needsRun && smallButton("Run all again", "Run all again", () => runAllAgain(job, schedule?.Id)),
    total > 0 && smallButton("Dismiss all", "Dismiss all", dismiss),
  );
}

/** @param {List} list */
function totals({ Items: items, Total: total, UnderWay: underWay, Paused: paused }) {
  const mayWait = items.filter((item) => item.State === "UnderWay" && item.NextRun).length < underWay;
  const progress = underWay && `${number(underWay)} under way${mayWait ? " or waiting" : ""}`;
  return joined([count(total + paused, "item"), progress, paused && `${number(paused)} paused`], ", ");
}

/** @param {Wait} wait */
function waitNote({ SinceTimestamp: since, WaitsFor: jobs, HasHiddenCause: hasHiddenCause }) {
  const causes = joined([...jobs.map((job) => jobLink(job)), hasHiddenCause && "a job before it"], " and ");
  return note("Since ", time(since), ", this job waits for the missing work of ", causes, ".");
}

/**
 * The list's source, and a function that draws its card. The card is left out while nothing is missing.
 *
 * @param {string} job
 * @param {string} [scheduleName] an id or an alias
 */
export function missingWork(job, scheduleName) {
  /** @type {Cursor[]} That of each page up to the one that is wanted, since the node's cursors only lead on. */
  let cursors = [undefined];

  /** @returns {Promise<Shown | null>} */
  async function load() {
    if (!may("read")) return null;
    const asked = cursors;
    const after = asked.at(-1);
    /** @param {object} paging */
    const read = (paging) => getNewJson("missing", { job, schedule: scheduleName, ...paging });
    // Only the first page has the counts. They are the slow part, so turning a page keeps them until the next read.
    const known = source.value?.cursors === asked ? undefined : source.value;
    const counts = after && (known ?? read({ limit: 1 }));
    const [page, first = page] = await Promise.all([read({ limit: PAGE_SIZE, after }), counts]);
    if (page.Items.length || !after) return { ...first, Items: page.Items, Next: page.Next, cursors: asked };
    cursors = [undefined]; // the work of this page is done
    return load();
  }
  /** @type {Source<Shown | null>} */
  const source = new Source(load);

  /** @param {Schedule} [schedule] */
  function draw(schedule) {
    const list = source.value;
    if (source.error?.status === 404) return null; // a name that the node does not know has no missing work
    if (!list) return source.error && card(TITLE, null, note(`This list cannot be read: ${source.error.message}`));
    const waits = (list.HeldUp ?? []).map(waitNote);
    if (!list.Total && !list.Paused) return waits.length > 0 && card(TITLE, null, waits);
    const current = list.cursors.length;
    /** @param {number} page */
    const open = async (page) => {
      cursors = [...list.cursors, list.Next ?? undefined].slice(0, page);
      source.invalidate();
      if (await source.update(service.index)) redraw();
    };
    const total = list.Total + list.Paused - list.Counted;
    const page = { items: list.Items, parameter: "", current, size: PAGE_SIZE, total };
    const counter = h("span", { class: "quiet job-count" }, totals(list));
    return lazy(card(TITLE, [counter, may("operate", job) && listButtons(list, job, schedule)]), list, () => [
      waits,
      list.Items.length > 0 && itemsTable(list, job),
      list.Counted > 0 && note(`Counted, but not listed: ${count(list.Counted, "item")}. ${ONLY_COUNTED}`),
      pageButtons(page, "missing work", { open, hasNext: Boolean(list.Next) }),
    ]);
  }

  return { source, draw };
}
