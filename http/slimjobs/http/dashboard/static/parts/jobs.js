// The state of a job, as `GET /jobs/status` has it.

import { h, svg } from "../lib/dom.js";
import { count, elapsed, now, number, percent } from "../lib/format.js";
import { may, mayUse } from "../lib/service.js";
import { runsUrl } from "../lib/urls.js";
import { isGroup } from "./definition.js";
import { totals } from "./period.js";
import { ACTIVE } from "./runs.js";
import { badge, figures, time } from "./widgets.js";

const METER_WIDTH = 48;

/** The definition that jobs without one of their own use. */
export const DEFAULT_JOB = "default";

export const sum = (jobs, key) => jobs.reduce((total, job) => total + job[key], 0);

/** Whether a trigger could be accepted. The built-in default definition has nothing to run. */
export function canTrigger({ Removed: isRemoved, Definition: definition }) {
  const hasProgram = Boolean(definition.Command.length || definition.Image || definition.ImagesWhitelist.length);
  return mayUse("trigger") && !isRemoved && (hasProgram || isGroup(definition));
}

/** A row of a definition with its job. A name that falls back to the default is never shortened in an object's name. */
export const withJob = (row, { Name }) => ({
  ...row,
  Job: Name === DEFAULT_JOB ? row.Name.slice(0, -`-slimfaas-job-${row.Id}`.length) : Name,
});

export const oldestWait = (job) => (job.OldestQueuedTimestamp >= 0 ? elapsed(now() - job.OldestQueuedTimestamp) : "");

/** When the first of its schedules fires; -1 if none will. */
export function nextInstant(job) {
  const instants = job.Schedules.filter((each) => !each.Paused && each.NextExecutionTimestamp >= 0).map(
    (each) => each.NextExecutionTimestamp,
  );
  return instants.length ? Math.min(...instants) : -1;
}

export const jobBadges = (job) => [
  job.OverdueSinceTimestamp >= 0 && badge("Overdue", "bad"),
  job.Pause && badge("Paused", "waiting"),
  job.Limit && badge(`Limited to ${job.Limit.Limit}`, "waiting"),
  job.Removed && badge("Removed"),
];

/** The pool that has every job. */
export const ALL_POOL = "all";

const isGroupJob = (job) => isGroup(job.Definition);

/** How many runs of these jobs can be active at once, within their limits and pools. A group is in no pool. */
export function usableSlots(jobs, pools = []) {
  const ownSlots = (some) =>
    some.reduce((total, job) => total + Math.min(job.NumberParallelJob, job.Limit?.Limit ?? Infinity), 0);
  const within = (name, slots) => Math.min(slots, pools.find((pool) => pool.Name === name)?.Slots || Infinity);
  const byPool = Map.groupBy(
    jobs.filter((job) => !isGroupJob(job)),
    (job) => job.Definition.Pool,
  );
  const pooled = [...byPool].reduce((total, [name, members]) => total + within(name, ownSlots(members)), 0);
  return within(ALL_POOL, pooled) + ownSlots(jobs.filter(isGroupJob));
}

/** A viewer without the right `read` does not see the pools, which may allow fewer slots. */
const atMost = (slots) => (slots > 1 && !may("read") ? "at most " : "");

export const slotsMeter = (held, all) =>
  h(
    "span",
    { class: "meter" },
    svg(
      "svg",
      { width: METER_WIDTH, height: 6, "aria-hidden": "true" },
      svg("rect", { class: "track", width: METER_WIDTH, height: 6, rx: 3 }),
      svg("rect", { class: "mark busy", width: METER_WIDTH * Math.min(1, held / Math.max(1, all)), height: 6, rx: 3 }),
    ),
    `${number(held)} of ${atMost(all)}${number(all)}`,
  );

/** "is paused since 10:00 until 11:00: the reason", for a job's `Pause` or `Limit`. */
export const describeRestriction = ({ Limit: limit, Since: since, Until: until, Reason: reason }) => [
  limit ? `is limited to ${count(limit, "slot")} since ` : "is paused since ",
  time(since),
  until >= 0 && [" until ", time(until)],
  reason ? `: ${reason}` : ".",
];

export const describeLapse = ({ OverdueSinceTimestamp: since, LastSuccessTimestamp: last }) => [
  "A success was expected by ",
  time(since),
  last >= 0 ? [". The last one was at ", time(last), "."] : ".",
];

/** Beside other jobs, groups are counted separately, since their items hold the slots. */
function runningFigure(jobs, pools) {
  const groups = jobs.every(isGroupJob) ? [] : jobs.filter(isGroupJob);
  const others = jobs.filter((job) => !groups.includes(job));
  const usable = usableSlots(others, pools);
  const slots = `of ${atMost(usable)}${count(usable, "slot")}`;
  const activeGroups = sum(groups, "Occupied");
  return {
    label: "Running",
    value: number(sum(others, "Occupied")),
    detail: activeGroups ? `${slots}, and ${count(activeGroups, "group")}` : slots,
  };
}

/** The figures of these jobs. With a `name`, they lead to the runs of that job only. */
export function summary(jobs, stats, period, name, pools) {
  const { succeeded, failed } = totals(stats?.rows ?? []);
  const [longest] = jobs
    .filter((job) => job.OldestQueuedTimestamp >= 0)
    .sort((one, other) => one.OldestQueuedTimestamp - other.OldestQueuedTimestamp);
  const list = (status, from) => runsUrl({ job: name, status, from });
  return figures([
    { ...runningFigure(jobs, pools), href: list(ACTIVE) },
    {
      label: "Queued",
      value: number(sum(jobs, "Queued")),
      detail: longest ? `oldest for ${oldestWait(longest)}` : sum(jobs, "Queued") ? "not due yet" : "nothing waits",
      href: list("Queued"),
    },
    {
      label: "Succeeded",
      value: stats ? number(succeeded) : "…",
      detail: `in the last ${period.text}`,
      href: list("Succeeded", stats?.from),
    },
    {
      label: "Failed",
      value: stats ? number(failed) : "…",
      detail: failed ? `${percent(failed, failed + succeeded)} of those that ended` : `in the last ${period.text}`,
      href: list("Failed", stats?.from),
      tone: failed ? "bad" : null,
    },
  ]);
}
