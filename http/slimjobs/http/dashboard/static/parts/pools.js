// The pools, as `GET /pools` has them.

import { openPoolPause, resumePool } from "../dialogs/queues.js";
import { lazy } from "../lib/dom.js";
import { count, duration, number, SECOND } from "../lib/format.js";
import { may } from "../lib/service.js";
import { ALL_POOL, DEFAULT_JOB, describeRestriction, slotsMeter } from "./jobs.js";
import { pageButtons, pageOf } from "./paging.js";
import { badge, button, card, jobLink, joined, link, notice, quiet, table } from "./widgets.js";

const PAGE_SIZE = 10;
const MAX_NAMED_JOBS = 10;

export const poolPauseNotice = ({ Name: name, Pause: pause }) =>
  notice(`pool ${name}`, "waiting", "The pool ", link(`#pools/${name}`, name), " ", describeRestriction(pause));

/** A notice for each pause that keeps a job's runs from starting. It takes `GET /jobs/status` for that job. */
export function pauseNotices({ Definitions: [job], Pools: pools = [] }) {
  const paused = pools.filter((pool) => pool.Pause && pool.Jobs.includes(job?.Name));
  return [
    job?.Pause && notice("pause", "waiting", "The queue ", describeRestriction(job.Pause)),
    ...paused.map(poolPauseNotice),
  ].filter(Boolean);
}

function pauseButton(pool) {
  const [text, act] = pool.Pause ? ["Resume", resumePool] : ["Pause", openPoolPause];
  return button(text, () => act(pool), { kind: "small", label: `${text} pool ${pool.Name}`, key: "pause" });
}

const slots = ({ Slots: all, Occupied }) =>
  all ? slotsMeter(Occupied, all) : [number(Occupied), quiet(" in use, no limit")];

/** The slots that ended runs still hold, and the rate that this keeps. */
const holds = ({ Slots: all, MinHoldSeconds: seconds, Holds: held }) =>
  seconds > 0 && [
    held !== undefined && `${number(held)} `,
    quiet(`(at most ${count(all, "start")} in ${duration(seconds * SECOND)})`),
  ];

function members({ Name: name, Jobs: jobs }) {
  if (name === ALL_POOL) return quiet("every job");
  const further = jobs.length - MAX_NAMED_JOBS;
  return [joined(jobs.slice(0, MAX_NAMED_JOBS).map(jobLink), ", "), further > 0 && ` and ${number(further)} more`];
}

export const poolsTable = (pools) =>
  table(
    [
      { title: "Pool", kind: "lead name", cell: (pool) => [pool.Name, pool.Pause && badge("Paused", "waiting")] },
      { title: "Slots", cell: slots },
      { title: "On hold", cell: holds },
      { title: "Queued", kind: "number", cell: (pool) => pool.Queued > 0 && number(pool.Queued) },
      { title: "Jobs", kind: "text wide", cell: members },
      may("admin") && { title: "Actions", kind: "controls corner", cell: pauseButton },
    ],
    pools,
    (pool) => pool.Name,
  );

/** The default definition exists also in a service that has no jobs. */
const hasWork = (pool) => pool.Occupied + pool.Queued > 0 || pool.Jobs.some((job) => job !== DEFAULT_JOB);

/** Nothing unless a pool is declared or paused, or the viewer has jobs to pause with `all`. */
export function poolsCard(pools = []) {
  if (!pools.some((pool) => pool.Slots || pool.Pause || (may("admin") && hasWork(pool)))) return null;
  const page = pageOf(pools, PAGE_SIZE, "poolPage");
  return lazy(card("Pools"), page, () => [poolsTable(page.items), pageButtons(page, "pools")]);
}
