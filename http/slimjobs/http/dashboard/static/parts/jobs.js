// The state of a job, as `GET /jobs/status` has it.

import { h, svg } from "../lib/dom.js";
import { count, elapsed, number } from "../lib/format.js";
import { badge, time } from "./widgets.js";

const METER_WIDTH = 48;

/** The job of a row, which may be one without a definition of its own. */
export const withJob = (row) => ({ ...row, Job: row.Name.slice(0, -`-slimfaas-job-${row.Id}`.length) });

export const oldestWait = (job) => (job.OldestQueuedTimestamp >= 0 ? elapsed(Date.now() - job.OldestQueuedTimestamp) : "");

/** When the first of its schedules fires; -1 if none will. */
export function nextInstant(job) {
  const instants = job.Schedules.filter((each) => !each.Paused && each.NextExecutionTimestamp >= 0).map((each) => each.NextExecutionTimestamp);
  return instants.length ? Math.min(...instants) : -1;
}

export const jobBadges = (job) => [
  job.Pause && badge("Paused", "waiting"),
  job.Limit && badge(`Limited to ${job.Limit.Limit}`, "waiting"),
  job.Removed && badge("Removed"),
];

export const slotsMeter = ({ Occupied: held, NumberParallelJob: all }) =>
  h(
    "span",
    { class: "meter" },
    svg(
      "svg",
      { width: METER_WIDTH, height: 6, "aria-hidden": "true" },
      svg("rect", { class: "track", width: METER_WIDTH, height: 6, rx: 3 }),
      svg("rect", { class: "mark busy", width: METER_WIDTH * Math.min(1, held / Math.max(1, all)), height: 6, rx: 3 }),
    ),
    `${number(held)} of ${number(all)}`,
  );

/** "is paused since 10:00 until 11:00: the reason", for a job's `Pause` or `Limit`. */
export const describeRestriction = ({ Limit: limit, Since: since, Until: until, Reason: reason }) => [
  limit ? `is limited to ${count(limit, "slot")} since ` : "is paused since ",
  time(since),
  until >= 0 && [" until ", time(until)],
  reason ? `: ${reason}` : ".",
];
