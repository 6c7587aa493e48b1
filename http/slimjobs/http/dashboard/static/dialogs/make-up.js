// Runs a schedule by hand: now, or for a past time that got no run.
//
// A backup from 01:00 is restored at 09:00. The service lists 02:30 as skipped, but the lost cluster may have run it.
// So the page asks before it makes up a time from before a restore.

import { create, getPage } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { fullTime } from "../lib/format.js";
import { rememberUrl } from "../lib/urls.js";
import { perform, warn } from "../parts/toasts.js";
import { runLink } from "../parts/widgets.js";
import { openDialog } from "./dialog.js";

/** @typedef {{Name: string, Id: string, UnknownUntil?: number}} Schedule */

/**
 * @param {Schedule} schedule
 * @param {number} [instant] the past time that the run is for
 */
export async function triggerSchedule({ Name: job, Id: id }, instant) {
  const options = /** @type {any} */ ({ query: { for: instant } });
  const { Id, Warnings, remark } = await create(`job-schedules/${job}/${id}/run`, options);
  warn(Warnings);
  return [remark, `Triggered ${job}: `, runLink(job, Id)];
}

/**
 * Why this time may have run although it is listed without a run; empty if it has not.
 *
 * @param {Schedule} schedule
 * @param {number} instant
 */
export async function doubtAbout({ UnknownUntil: restoredAt = 0 }, instant) {
  if (instant <= restoredAt) return `A backup was restored at ${fullTime(restoredAt)}, or the input was edited then.`;
  /** @type {string | undefined} */
  let cursor;
  do {
    const page = await getPage("changes", { kind: "Cluster", from: instant, continue: cursor }).catch(() => null);
    if (!page) return "The history cannot be read. If a backup was restored since, this time may have run before that.";
    const restore = page.items.find((/** @type {{Action: string}} */ change) => change.Action === "Restored");
    if (restore) return `A backup was restored at ${fullTime(restore.At)}. This time may have run before that.`;
    cursor = page.next;
  } while (cursor);
  return "";
}

/** @param {string} doubt */
export const doubtParagraphs = (doubt) => [
  h("p", null, doubt),
  h("p", null, "Check first whether the work was done, or it may run twice."),
];

/**
 * @param {Schedule} schedule
 * @param {number} instant
 */
export const makeUp = (schedule, instant) =>
  perform(`make up ${schedule.Id} ${instant}`, async () => {
    const isStillHere = rememberUrl();
    const submit = () => triggerSchedule(schedule, instant);
    const doubt = await doubtAbout(schedule, instant);
    if (!doubt) return submit();
    if (!isStillHere()) return null;
    openDialog(
      { title: `Make up ${fullTime(instant)}?`, action: "Make up", submit, isDestructive: true },
      doubtParagraphs(doubt),
    );
    return null;
  });
