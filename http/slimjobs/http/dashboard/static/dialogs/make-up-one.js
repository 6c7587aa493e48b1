// Makes up one of several times that got no run, such as the Tuesday of a week's pause.
//
// The schedule's list has only the first and the last of these times. The service's preview supplies those between.

import { ApiError } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { fullTime, inputTime, now, parseTime } from "../lib/format.js";
import { rememberUrl } from "../lib/urls.js";
import { perform } from "../parts/toasts.js";
import { field, fieldError, input, markField, openDialog } from "./dialog.js";
import { doubtAbout, doubtParagraphs, triggerSchedule } from "./make-up.js";
import { nextInstants } from "./schedule-times.js";

/**
 * @typedef {import("./make-up.js").Schedule & import("./schedule-times.js").Times} Schedule
 * @typedef {{first: number, last: number}} Period
 */

/** The most that a preview has. */
const MAX_CHOICES = 20;

/**
 * If the schedule has been moved since, it has other times on the same days. The service counts them as the same work.
 *
 * @param {Schedule} schedule
 * @param {Period} period
 * @returns {Promise<Period>}
 */
async function inPresentTimes(schedule, { first, last }) {
  const [present] = await nextInstants(schedule, 1, first - 1);
  if (present === first) return { first, last };
  const endOfLastDay = new Date(last).setHours(23, 59, 59);
  return { first: new Date(first).setHours(0, 0, 0), last: Math.min(endOfLastDay, now()) };
}

/**
 * @param {Schedule} schedule
 * @param {Period} skipped
 * @param {number[]} madeUp the times that have a run by now
 */
export const makeUpOne = (schedule, skipped, madeUp) =>
  perform(`make up one ${schedule.Id}`, async () => {
    const isStillHere = rememberUrl();
    const { first, last } = await inPresentTimes(schedule, skipped);
    const choice = h("select", { name: "Time" });

    /** @param {number} from */
    const timesFrom = async (from) => (await nextInstants(schedule, MAX_CHOICES, from - 1)).filter((at) => at <= last);

    /** @param {number[]} times */
    function offer(times) {
      const options = times.filter((at) => !madeUp.includes(at)).map((at) => h("option", { value: at }, fullTime(at)));
      choice.replaceChildren(h("option", { value: "" }, options.length ? "Choose a time" : "None is left"), ...options);
    }

    async function offerFromStart() {
      const typed = start.value;
      try {
        const times = await timesFrom(Math.min(last + 1, Math.max(first, parseTime(typed) || first)));
        if (typed !== start.value) return;
        offer(times);
        markField(start, "");
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        markField(start, error.message);
      }
    }

    const start = input("From", { type: "datetime-local", value: inputTime(first), on: { input: offerFromStart } });
    const earliest = await timesFrom(first);
    offer(earliest);
    const doubt = await doubtAbout(schedule, first);
    if (!isStillHere()) return null;

    /** @param {Record<string, string>} values */
    function submit({ Time: time }) {
      if (!time) throw fieldError("Time", "Choose a time.");
      return triggerSchedule(schedule, Number(time));
    }

    openDialog(
      { title: "Make up one time", action: "Make up", submit, isDestructive: Boolean(doubt) },
      earliest.length === MAX_CHOICES && field("List the times from", start, `The list has up to ${MAX_CHOICES}.`),
      field("Time", choice, null),
      doubt && doubtParagraphs(doubt),
    );
    return null;
  });
