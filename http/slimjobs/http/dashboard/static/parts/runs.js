// Columns for tables of runs, as `GET /runs` and `GET /jobs/status` have them.

import { causeText } from "../lib/causes.js";
import { h } from "../lib/dom.js";
import { count, duration, elapsed, now, number, shorten } from "../lib/format.js";
import { runUrl, scheduleUrl } from "../lib/urls.js";
import { absence } from "./absence.js";
import { errorDetail } from "./errors.js";
import { inputOf } from "./parameters.js";
import {
  badge,
  callerName,
  isUnstarted,
  jobLink,
  joined,
  link,
  quiet,
  runLink,
  status,
  statusOf,
  table,
  time,
} from "./widgets.js";

/** The statuses of a run that holds a slot, as a filter. */
export const ACTIVE = "Pending,Running,ImagePullBackOff";

/** Those of them in which no attempt runs. */
export const WITHOUT_ATTEMPT = "Pending,ImagePullBackOff";

const MAX_ARGUMENT_CHARACTERS = 120;

/** The time from one timestamp to another, or until now. */
const between = (from, to) => (from < 0 ? "" : to < 0 ? elapsed(now() - from) : duration(to - from));

/** When the wait of a run begins. As in the service's statistics, a delay by `NotBefore` is no part of it. */
export const dueAt = (run) => Math.max(run.InQueueTimestamp, run.NotBeforeTimestamp ?? -1);

export const isDelayed = (run) => run.Status === "Queued" && run.NotBeforeTimestamp > now();

export function waitedFor(run) {
  const end = run.StartTimestamp < 0 ? run.FinishTimestamp : run.StartTimestamp;
  const wasNeverDue = run.StartTimestamp < 0 && run.NotBeforeTimestamp > (end < 0 ? now() : end);
  return wasNeverDue ? "" : between(dueAt(run), end);
}

/** `StartTimestamp` is only when the run got its slot. A group makes no attempt, and that of a success may be unseen. */
export const hasStarted = (run) => run.Attempts > 0 || Boolean(run.Progress) || run.Status === "Succeeded";

export const ranFor = (run) => (hasStarted(run) ? between(run.StartTimestamp, run.FinishTimestamp) : "");

/** The dismissal of a job or a schedule says nothing about a failure whose work was no longer missing. */
export const isDismissed = (run) =>
  statusOf(run) === "Failed" && Boolean(run.Dismissal) && run.DismissedWhileOpen !== false;

/** The success that has done the work of a failed run, if the history names one. */
export const doneBy = (run) => run.SucceededRetry ?? run.MadeUpBy ?? run.SettledBy;

export const isOpenFailure = (run) => statusOf(run) === "Failed" && !isDismissed(run) && !doneBy(run);

export const runStatus = (run) =>
  statusOf(run) === "Failed" && !isOpenFailure(run) ? status("Failed", "neutral") : status(statusOf(run));

function progressText({ Total: total, Succeeded: succeeded, Failed: failed }) {
  if (succeeded + failed === total) return `${failed ? `${number(failed)} of ` : ""}${count(total, "item")}`;
  return `${number(succeeded + failed)} of ${number(total)} ended${failed ? `, ${number(failed)} failed` : ""}`;
}

/** For a run that has succeeded late. */
export const latenessText = (run) => `${duration(run.FinishTimestamp - run.DoneByTimestamp)} after its deadline`;

/** What there is to say beside the status. */
function statusDetail(run) {
  if (run.Stopping) return "";
  if (run.SucceededLate) return latenessText(run);
  if (isDelayed(run)) return ["due ", time(run.NotBeforeTimestamp)];
  if (run.PositionInQueue > 0) return `#${number(run.PositionInQueue)}`;
  if (run.Progress && statusOf(run) === run.Status) return progressText(run.Progress);
  if (run.Status === "Running") return run.Attempts > 1 && `attempt ${run.Attempts}`;
  if (statusOf(run) === "Restarting") return `after attempt ${run.Attempts}`;
  if (statusOf(run) !== run.Status) return "";
  if (run.Status === "ImagePullBackOff") return "cannot pull its image";
  if (isUnstarted(run)) return "not started";
  return shorten(run.Status === "Failed" ? (run.error?.cause ?? causeText(run)) : run.Reason, 40);
}

/** Says that another run has taken over or done the work of this one, or that somebody has given it up. */
export function sequelBadges(run) {
  const retried = Boolean(run.Retried || run.Retries?.length) && "Retried";
  const successor = run.RequeuedAs ? "Requeued" : run.ReplacedBy ? "Replaced" : retried;
  const done = doneBy(run) && h("a", { class: "badge good", href: runUrl(run.Job, doneBy(run).Id) }, "Work done");
  return [...[isDismissed(run) && "Dismissed", successor].filter(Boolean).map((text) => badge(text)), done];
}

/** `error`, and a dismissal in `status`, need runs from `withErrors`. */
export const RUN_COLUMNS = {
  run: { title: "Run", kind: "plain run-id", cell: (run) => runLink(run.Job, run.Id) },
  job: { title: "Job", kind: "plain name", cell: (run) => jobLink(run.Job) },
  status: {
    title: "Status",
    kind: "plain",
    cell: (run) => [joined([runStatus(run), statusDetail(run) && quiet(statusDetail(run))]), sequelBadges(run)],
  },
  error: { title: "Error", kind: "text plain wide", cell: (run) => errorDetail(run.error) },
  args: { title: "Arguments", kind: "text plain wide", cell: (run) => inputOf(run, MAX_ARGUMENT_CHARACTERS) },
  caller: {
    title: "Caller",
    kind: "name",
    cell: (run) =>
      run.Schedule && run.Caller?.Kind !== "Internal"
        ? link(scheduleUrl(run.Job, run.Schedule), "Schedule")
        : callerName(run.Caller),
  },
  day: { title: "Day", cell: (run) => run.ScheduledDate },
  triggered: { title: "Triggered", cell: (run) => time(run.InQueueTimestamp) },
  waited: { title: "Waited", kind: "number optional", cell: waitedFor },
  ran: { title: "Ran", kind: "number", cell: ranFor },
};

/** Arguments and errors are both long. If a list has both, they share a column, with the error below the arguments. */
function withOneWideColumn(columns, runs) {
  const { args, error } = RUN_COLUMNS;
  if (![args, error].every((column) => columns.includes(column) && runs.some(column.cell))) return columns;
  const cell = (run) => [args.cell(run), error.cell(run) && h("div", { class: "bad" }, error.cell(run))];
  const both = { ...args, title: "Arguments and error", cell };
  return columns.filter((column) => column !== error).map((column) => (column === args ? both : column));
}

export const runsTable = (columns, runs, emptyText, hint) =>
  table(
    withOneWideColumn(columns, runs),
    runs,
    (run) => run.Id,
    joined([absence(emptyText), hint]),
    (run) => runUrl(run.Job, run.Id),
  );
