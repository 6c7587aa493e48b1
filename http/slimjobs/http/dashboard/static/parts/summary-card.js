// The top of a job's page: what it runs, when, and how it last went.

import { getJson } from "../lib/api.js";
import { describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { may } from "../lib/service.js";
import { runUrl } from "../lib/urls.js";
import { absence } from "./absence.js";
import { isGroup } from "./definition.js";
import { errorDetail, errorText, withErrors } from "./errors.js";
import { loadFailedItems } from "./groups.js";
import { inputOf } from "./parameters.js";
import { RUN_COLUMNS, ranFor } from "./runs.js";
import {
  ago,
  badge,
  command,
  facts,
  hasEnded,
  jobLink,
  joined,
  link,
  quiet,
  status,
  statusOf,
  time,
} from "./widgets.js";

/**
 * @typedef {import("./due-times.js").Schedule} Schedule
 * @typedef {import("./due-times.js").Run & {error?: import("./errors.js").RunError}} Run
 * @typedef {{total: number, next: number | null, shown: Schedule[]}} Schedules how many a job has, when the first of
 *   them fires, and some of them
 * @typedef {{last?: Run, success?: Run, failedItem?: Run}} Outcome
 * @typedef {{Command: string[], Args: string[], Image?: string, GroupOf: string[]}} Definition
 */

const MAX_COMMAND_CHARACTERS = 300;
const MAX_INPUT_CHARACTERS = 120;
const MAX_SCHEDULES_NAMED = 2;

/** Runs are listed by their triggers. The one that ended last is sought among this many. */
const CANDIDATES = 10;

/**
 * The run that ended last. Unless it succeeded, also the last success, and for a group one of its failed items.
 *
 * @param {string} job
 * @returns {Promise<Outcome>}
 */
export async function loadOutcome(job) {
  /** @type {Run[]} */
  const ended = await getJson("runs", { job, status: "Succeeded,Failed", limit: CANDIDATES });
  const [last] = ended.toSorted((one, other) => other.FinishTimestamp - one.FinishTimestamp);
  if (!last || last.Status === "Succeeded") return { last };
  const success =
    ended.find((run) => run.Status === "Succeeded") ??
    (await getJson("runs", { job, status: "Succeeded", limit: 1 }))[0];
  const items = /** @type {Run[]} */ ((await loadFailedItems(/** @type {any} */ (last))) ?? []);
  return { last: (await withErrors([last]))[0], success, failedItem: items.find((item) => item.error) };
}

/**
 * @param {Schedules} schedules
 * @param {boolean} isHeld the job's queue or one of its pools is paused
 */
function when({ total, next, shown }, isHeld) {
  /** @param {Schedule} schedule */
  const inWords = (schedule) => {
    const input = inputOf(/** @type {any} */ (schedule), MAX_INPUT_CHARACTERS);
    const remark = schedule.Ended ? " (ended)" : schedule.Paused ? " (paused)" : schedule.CannotRun && " (cannot run)";
    return [describeSchedule(schedule), input && [" with ", input], (next !== null || total > 1) && remark];
  };
  const words = total > MAX_SCHEDULES_NAMED ? count(total, "schedule") : joined(shown.map(inWords), "; ");
  if (next !== null) return [words, " ", quiet("· next ", ago(next), isHeld && ", but no run starts during the pause")];
  if (shown.every((each) => each.CannotRun && !each.Ended)) return [words, " ", badge("Cannot run", "bad")];
  if (shown.some((each) => each.Paused && !each.Ended)) return [words, " ", badge("Paused", "waiting")];
  return [words, " ", shown.every((each) => each.Ended) && badge(total > shown.length ? "Paused or ended" : "Ended")];
}

/**
 * @param {Run} run
 * @param {number} at
 */
const linkAt = (run, at) => link(runUrl(run.Job, run.Id), time(at));

/** @param {Run} run */
const ending = (run) => [
  linkAt(run, run.FinishTimestamp),
  " ",
  quiet(joined([ago(run.FinishTimestamp), ranFor(run) && `ran ${ranFor(run)}`], " · ")),
];

/** @param {Run} item */
const itemText = (item) =>
  joined([link(runUrl(item.Job, item.Id), item.Job), inputOf(/** @type {any} */ (item), MAX_INPUT_CHARACTERS)]);

/**
 * @param {{Definition: Definition, Removed: boolean}} job as in `GET /jobs/status`
 * @param {Schedules | undefined} schedules
 * @param {Run[] | undefined} runs the latest runs, including those that have not ended
 * @param {{value?: Outcome, error?: Error}} outcome a source of `loadOutcome`
 * @param {boolean} isHeld see `when`
 */
export function summaryCard({ Definition: definition, Removed: isRemoved }, schedules, runs, outcome, isHeld) {
  const { last, success, failedItem } = outcome.value ?? {};
  const program = command([...definition.Command, ...definition.Args], MAX_COMMAND_CHARACTERS);
  const canRun = !isRemoved && Boolean(program || definition.Image || isGroup(definition));
  const members = may("admin") && joined(definition.GroupOf?.map(jobLink) ?? [], ", ");
  const current = runs?.findLast((run) => !hasEnded(run) && run.StartTimestamp >= 0);
  const none = outcome.value ? absence("The history has no run that succeeded or failed.") : outcome.error?.message;
  const error = failedItem ? errorText(failedItem.error) : errorDetail(last?.error);
  return h(
    "section",
    { class: "card", key: "Summary", "aria-label": "Summary" },
    facts([
      isGroup(definition) ? ["Runs", ["A group of ", members || "other jobs"]] : ["Command", program],
      ["Image", definition.Image && h("code", null, definition.Image)],
      ["Starts", schedules?.total ? when(schedules, isHeld) : schedules && canRun && "When it is triggered"],
      ["Now", current && [status(statusOf(current)), " since ", linkAt(current, current.StartTimestamp)]],
      ["Last run", last ? joined([RUN_COLUMNS.status.cell(last), ending(last)], " · ") : quiet(none)],
      ["Failed item", failedItem && itemText(failedItem)],
      ["Error", error],
      ["Last success", success && ending(success)],
    ]),
  );
}
