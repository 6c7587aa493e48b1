// Schedules in a table, and the next instants and the ledger of one.

import { DUE_TIMES_SHOWN, dueTimesStrip } from "../charts/due-times.js";
import { makeUpOne } from "../dialogs/make-up-one.js";
import { makeUp } from "../dialogs/make-up.js";
import { instantList, nextInstants } from "../dialogs/schedule-times.js";
import { scheduleButtons } from "../dialogs/schedules.js";
import { describeBounds, describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { count, duration, fullTime, now, shortTimes } from "../lib/format.js";
import { may } from "../lib/service.js";
import { runUrl, runsUrl, scheduleUrl } from "../lib/urls.js";
import { addRuns, latestDueTimes, loadFires } from "./due-times.js";
import { errorText, loadErrors } from "./errors.js";
import { heldRemark } from "./jobs.js";
import { inputOf } from "./parameters.js";
import { reasonText } from "./sentences.js";
import {
  ago,
  badge,
  button,
  buttons,
  jobLink,
  joined,
  link,
  note,
  quiet,
  runLink,
  scheduleLink,
  status,
  statusOf,
  table,
  time,
} from "./widgets.js";

const OUTCOMES = { Fired: "On time", Late: "Triggered late", Skipped: "No run", MadeUp: "Made up" };

/** Where a schedule comes from. */
export const sourceName = ({ Source: source }) => (source === "Api" ? "API" : source);

/** Says why a schedule starts no runs, if it starts none. */
export const scheduleBadge = ({ Ended, Paused, CannotRun }) =>
  Ended ? badge("Ended") : [Paused && badge("Paused", "waiting"), CannotRun && badge("Cannot run", "bad")];

const nextCell = ({ Paused, CannotRun, NextExecutionTimestamp: next }, isHeld) =>
  !Paused && !CannotRun && next >= 0 && [time(next), " ", quiet(ago(next)), isHeld && heldRemark()];

/** The schedules, each with its latest `dueTimes`. That takes a request for each, and a few for the runs of all. */
export async function withDueTimes(schedules) {
  const all = await Promise.all(
    schedules.map(async (each) => {
      const { Fires: fires } = await loadFires(each);
      return { ...each, dueTimes: latestDueTimes(fires, DUE_TIMES_SHOWN) };
    }),
  );
  await addRuns(all.flatMap((each) => each.dueTimes));
  return all;
}

const owedBadge = ({ OwedSince: since }) =>
  since >= 0 && h("span", { "data-tip": `Since ${fullTime(since)}` }, badge("Missing", "bad"));

/** How its last time went, with a link to that run. If the viewer gets no outcome, only when it last fired. */
function lastOutcome({ Name: job, Id: id, LastOutcome: last, LastExecutionTimestamp: firedAt }) {
  if (!last) return [time(firedAt)];
  const word = status(OUTCOMES[last.Status] ?? last.Status, last.Status === "Unfinished" ? "busy" : undefined);
  return [link(last.Id ? runUrl(job, last.Id) : scheduleUrl(job, id), word), quiet(time(last.ScheduledTimestamp))];
}

const lastCell = (schedule) => [
  joined([...lastOutcome(schedule), owedBadge(schedule)]),
  schedule.dueTimes && h("div", null, dueTimesStrip(schedule, schedule.dueTimes)),
];

/** Schedules that have `dueTimes` show them as a strip. */
export const schedulesTable = (schedules, pausedJobs, emptyText, hasJob) =>
  table(
    [
      hasJob && { title: "Job", kind: "lead name", cell: (each) => jobLink(each.Name) },
      {
        title: "Alias",
        kind: "text plain alias",
        cell: (each) => each.Alias && scheduleLink(each.Name, each.Id, each.Alias),
      },
      {
        title: "Schedule",
        kind: "lead text",
        cell: (each) => [
          h("span", { "data-tip": each.Schedule }, scheduleLink(each.Name, each.Id, describeSchedule(each))),
          describeBounds(each) && [" ", quiet(describeBounds(each))],
          scheduleBadge(each),
          !each.Ended && each.CannotRun && h("div", null, quiet(each.CannotRun)),
        ],
      },
      { title: "Arguments", kind: "text plain arguments", cell: (each) => inputOf(each, 120) },
      { title: "Last", kind: "wraps", cell: lastCell },
      { title: "Next", kind: "wraps", cell: (each) => nextCell(each, pausedJobs.includes(each.Name)) },
      {
        title: "Source",
        kind: "text optional source",
        cell: (each) => [sourceName(each), each.Owner && [" ", quiet(`owned by ${each.Owner}`)]],
      },
      { title: "Actions", kind: "controls wraps", cell: (each) => buttons(scheduleButtons(each, "small")) },
    ],
    schedules,
    (each) => each.Id,
    emptyText,
  );

/** The next instants of a schedule, and its latest ones with the runs that they started. */
export async function loadInstants(schedule, nextCount) {
  const [instants, ledger] = await Promise.all([nextInstants(schedule, nextCount), loadFires(schedule)]);
  const { Fires: fires, KeptFrom: keptFrom } = ledger;
  const next = instants.filter((each) => each >= schedule.NextExecutionTimestamp); // a move can leave today's out
  await addRuns(fires);
  const failed = fires.filter(({ run }) => run && statusOf(run) === "Failed");
  return { schedule, next, fires, keptFrom, errors: await loadErrors(failed.map(({ run }) => run.Id)) };
}

/** With `isHeld`, the job's queue or one of its pools is paused. */
export function nextList({ schedule, next }, isHeld) {
  if (schedule.NotAfter && !next.length) return note("None. The schedule has ended.");
  if (schedule.CannotRun) return note("None. The schedule cannot run: ", schedule.CannotRun);
  const remark = schedule.Paused
    ? "These get no run while it is paused."
    : isHeld && "These are queued, but do not start during the pause.";
  return [remark && note(remark), instantList(next)];
}

/** The service records the times of a pause when it ends. Until then, the schedule's next time is the first of them. */
function openPause({ Paused, NextExecutionTimestamp: first }) {
  return Paused && first >= 0 && first <= now() ? [{ Instant: first, Outcome: "Skipped", isOpen: true }] : [];
}

/** A schedule keeps no past times through a restore, nor through an edit of its declaration. */
function whyNoFires({ Paused, LastExecutionTimestamp: firedAt, LastOutcome: last, NextExecutionTimestamp: next }) {
  if (firedAt >= 0) return ["It last triggered a run for ", time(firedAt), ", before an edit or a restore."];
  return last || (Paused && next < 0) ? "No past time is recorded." : "It has not been due yet.";
}

function fireDetail(fire) {
  if (fire.isOpen) return "from this time on, because the schedule is paused";
  const late = fire.Outcome === "Late" && `by ${duration(fire.LateMilliseconds)}`;
  const reason = fire.Reason && `because ${reasonText(fire.Reason)}`;
  const until = time(fire.Until, () => shortTimes(fire.Instant, fire.Until)[1]);
  return joined([late, reason, fire.Count > 1 && [`${count(fire.Count, "time")} until `, until]], ", ");
}

function makeUpButton(schedule, { Instant: instant, Until: until, Count: times }, fires) {
  if (!may("operate", schedule.Name)) return null;
  const withRun = fires.filter((other) => other.Id).map((other) => other.Instant);
  if (times !== 1) {
    const choose = () => makeUpOne(schedule, { first: instant, last: until ?? now() }, withRun);
    return button("Make up one", choose, { kind: "small", label: `Make up one of the times from ${fullTime(instant)}` });
  }
  if (withRun.includes(instant)) return null;
  const options = { kind: "small", label: `Make up: ${fullTime(instant)}` };
  return button("Make up", () => makeUp(schedule, instant), options);
}

/** What follows the ledger if the service may have dropped earlier rows. */
export const ledgerEnd = ({ schedule, fires, keptFrom }) =>
  keptFrom >= 0 &&
  note(
    `This list has only the latest ${fires.length} entries. It is complete from `,
    time(keptFrom),
    ". ",
    link(runsUrl({ schedule: schedule.Id, to: keptFrom }), "Earlier runs"),
  );

export const ledgerTable = ({ schedule, fires, errors }) =>
  table(
    [
      { title: "Due", kind: "plain", cell: (fire) => time(fire.Instant) },
      {
        title: "Outcome",
        kind: "text plain",
        cell: (fire) => h("span", null, OUTCOMES[fire.Outcome] ?? fire.Outcome, " ", quiet(fireDetail(fire))),
      },
      {
        title: "Status",
        kind: "plain",
        cell: ({ run, tries }) => run && [status(statusOf(run)), tries > 1 && [" ", quiet(`try ${tries}`)]],
      },
      { title: "Error", kind: "text plain wide", cell: (fire) => errorText(errors.get(fire.run?.Id)) },
      {
        title: "Run",
        kind: "plain run-id",
        cell: (fire) =>
          fire.Id ? runLink(schedule.Name, fire.run?.Id ?? fire.Id) : makeUpButton(schedule, fire, fires),
      },
    ],
    [...openPause(schedule), ...fires],
    (fire) => fire.Instant,
    whyNoFires(schedule),
  );
