// Columns for tables of runs, as `GET /runs` and `GET /jobs/status` have them.

import { duration, elapsed, now, number, shorten } from "../lib/format.js";
import { scheduleUrl } from "../lib/urls.js";
import {
  callerName,
  command,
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

const MAX_ARGUMENT_CHARACTERS = 120;

/** The time from one timestamp to another, or until now. */
const between = (from, to) => (from < 0 ? "" : to < 0 ? elapsed(now() - from) : duration(to - from));

export const waitedFor = (run) =>
  between(run.InQueueTimestamp, run.StartTimestamp < 0 ? run.FinishTimestamp : run.StartTimestamp);
export const ranFor = (run) => between(run.StartTimestamp, run.FinishTimestamp);

/** What there is to say beside the status. */
function statusDetail(run) {
  if (run.PositionInQueue > 0) return `#${number(run.PositionInQueue)}`;
  if (run.Status === "Running") return run.Attempts > 1 && `attempt ${run.Attempts}`;
  if (statusOf(run) === "Cancelled") return "";
  return run.Reason === "BackoffLimitExceeded" && run.ExitCode ? `exit ${run.ExitCode}` : shorten(run.Reason, 40);
}

export const RUN_COLUMNS = {
  run: { title: "Run", kind: "lead", cell: (run) => runLink(run.Job, run.Id) },
  job: { title: "Job", kind: "plain name", cell: (run) => jobLink(run.Job) },
  status: {
    title: "Status",
    kind: "plain",
    cell: (run) => joined([status(statusOf(run)), statusDetail(run) && quiet(statusDetail(run))]),
  },
  args: { title: "Arguments", kind: "text plain wide", cell: (run) => command(run.Args, MAX_ARGUMENT_CHARACTERS) },
  caller: {
    title: "Caller",
    kind: "name",
    cell: (run) =>
      run.Schedule && run.Caller?.Kind !== "Internal"
        ? link(scheduleUrl(run.Job, run.Schedule), "Schedule")
        : callerName(run.Caller),
  },
  triggered: { title: "Triggered", cell: (run) => time(run.InQueueTimestamp) },
  waited: { title: "Waited", kind: "number optional", cell: waitedFor },
  ran: { title: "Ran", kind: "number", cell: ranFor },
};

export const runsTable = (columns, runs, emptyText) => table(columns, runs, (run) => run.Id, emptyText);
