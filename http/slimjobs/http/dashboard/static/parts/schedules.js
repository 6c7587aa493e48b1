// Schedules in a table, and the next instants and the ledger of one.

import { DUE_TIMES_SHOWN, dueTimesStrip } from "../charts/due-times.js";
import { instantList, nextInstants } from "../dialogs/schedule-times.js";
import { runSchedule, scheduleButtons } from "../dialogs/schedules.js";
import { describeBounds, describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { count, duration, fullTime } from "../lib/format.js";
import { may } from "../lib/service.js";
import { runUrl, scheduleUrl } from "../lib/urls.js";
import { addRuns, latestDueTimes, loadFires } from "./due-times.js";
import { errorText, loadErrors } from "./errors.js";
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

const OUTCOMES = { Fired: "On time", MadeUp: "Made up" };

/** Where a schedule comes from. */
export const sourceName = ({ Source: source }) => (source === "Api" ? "API" : source);

/** Says why a schedule starts no runs, if it starts none. */
export const scheduleBadge = (schedule) =>
  schedule.Ended ? badge("Ended") : schedule.Paused && badge("Paused", "waiting");

/** The schedules, each with its latest `dueTimes`. That takes a request for each, and a few for the runs of all. */
export async function withDueTimes(schedules) {
  const all = await Promise.all(
    schedules.map(async (each) => ({ ...each, dueTimes: latestDueTimes(await loadFires(each), DUE_TIMES_SHOWN) })),
  );
  await addRuns(all.flatMap((each) => each.dueTimes));
  return all;
}

/** How its last time went, with a link to that run. If the viewer gets no outcome, only when it last fired. */
function lastOutcome({ Name: job, Id: id, LastOutcome: last, LastExecutionTimestamp: firedAt, OwedSince: owedSince }) {
  const isOwedNews = owedSince >= 0 && !(last?.Status === "Failed" && last.ScheduledTimestamp === owedSince);
  const owed = isOwedNews && h("div", { class: "bad" }, "Owes a run since ", time(owedSince));
  if (!last) return [time(firedAt), owed];
  const word = status(last.Status, last.Status === "Unfinished" ? "busy" : undefined);
  const href = last.Id ? runUrl(job, last.Id) : scheduleUrl(job, id);
  return [link(href, word), " ", quiet(time(last.ScheduledTimestamp)), owed];
}

/** Schedules that have `dueTimes` show them as a strip. */
export const schedulesTable = (schedules, emptyText, hasJob) =>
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
        ],
      },
      { title: "Arguments", kind: "text plain arguments", cell: (each) => inputOf(each, 120) },
      { title: "Recent due times", kind: "plain", cell: (each) => each.dueTimes && dueTimesStrip(each, each.dueTimes) },
      { title: "Last", cell: lastOutcome },
      {
        title: "Next",
        cell: ({ Paused, NextExecutionTimestamp: next }) => !Paused && next >= 0 && [time(next), " ", quiet(ago(next))],
      },
      { title: "Source", kind: "optional", cell: sourceName },
      { title: "Added by", kind: "text optional", cell: (each) => each.Owner },
      { title: "Actions", kind: "controls", cell: (each) => buttons(scheduleButtons(each, "small")) },
    ],
    schedules,
    (each) => each.Id,
    emptyText,
  );

/** The next instants of a schedule, and its latest ones with the runs that they started. */
export async function loadInstants(schedule, nextCount) {
  const [next, fires] = await Promise.all([nextInstants(schedule, nextCount), loadFires(schedule)]);
  await addRuns(fires);
  const failed = fires.filter(({ run }) => run && statusOf(run) === "Failed");
  return { schedule, next, fires, errors: await loadErrors(failed.map(({ run }) => run.Id)) };
}

export const nextList = ({ schedule, next }) => [
  schedule.Paused && next.length > 0 && note("These are skipped while it is paused."),
  schedule.NotAfter && !next.length ? note("None. The schedule has ended.") : instantList(next),
];

function fireDetail(fire) {
  const late = fire.Outcome === "Late" && `by ${duration(fire.LateMilliseconds)}`;
  const reason = fire.Reason && `because ${reasonText(fire.Reason)}`;
  return joined(
    [late, reason, fire.Count > 1 && [`${count(fire.Count, "time")} until `, time(fire.Until)]],
    ", ",
  );
}

/** Of several skipped instants in one row, the button makes up for the last. */
function makeUpButton(schedule, fire, fires) {
  const instant = fire.Count > 1 ? fire.Until : fire.Instant;
  if (!may("operate") || fires.some((other) => other.Id && other.Instant === instant)) return null;
  const text = fire.Count > 1 ? "Make up last" : "Make up";
  return button(text, () => runSchedule(schedule, instant), { kind: "small", label: `${text}: ${fullTime(instant)}` });
}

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
    fires,
    (fire) => fire.Instant,
    "It has not been due yet.",
  );
