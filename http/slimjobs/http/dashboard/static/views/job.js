// `#/NAME`: one job with its summary, schedules, runs, charts, definition and changes.

import { dueTimesLegend } from "../charts/due-times.js";
import { openLimit, openPause, removeLimit, resume } from "../dialogs/queues.js";
import { openAddSchedule } from "../dialogs/schedules.js";
import { openTrigger } from "../dialogs/trigger.js";
import { getJson, getNewJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { SECOND, count } from "../lib/format.js";
import { may, mayUse } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { queryString, runsUrl } from "../lib/urls.js";
import { changesCard, changesSource } from "../parts/changes.js";
import { definitionFacts } from "../parts/definition.js";
import { descriptionOf } from "../parts/description.js";
import { withErrors } from "../parts/errors.js";
import { jobStatistics } from "../parts/job-statistics.js";
import { DEFAULT_JOB, canTrigger, describeLapse, describeRestriction, jobBadges } from "../parts/jobs.js";
import { missingWork } from "../parts/missing-work.js";
import { pauseNotices } from "../parts/pools.js";
import { ACTIVE, RUN_COLUMNS, runsTable } from "../parts/runs.js";
import { schedulesTable, withDueTimes } from "../parts/schedules.js";
import { startersCard } from "../parts/starters.js";
import { loadOutcome, summaryCard } from "../parts/summary-card.js";
import { loadUnstarted, unstartedNotice } from "../parts/unstarted.js";
import {
  badge,
  button,
  buttons,
  card,
  jobLink,
  link,
  loaded,
  notice,
  pageHeader,
  quiet,
  time,
  withAside,
} from "../parts/widgets.js";

const MAX_RUNS = 10;
const MAX_QUEUED_RUNS = 5;

/** Each takes a request for its due times, and `addRuns` takes at most 200 of those in all. */
const MAX_SCHEDULES = 10;

function controls(name, job) {
  const canSteer = may("operate", name) && job.Name === name;
  return [
    canSteer &&
      (job.Pause
        ? button("Resume queue", () => resume(job), { key: "pause" })
        : button("Pause queue", () => openPause(job), { key: "pause" })),
    canSteer && job.Limit && button("Remove limit", () => removeLimit(job), { key: "limit" }),
    canSteer &&
      !job.Limit &&
      job.NumberParallelJob > 1 &&
      button("Limit queue", () => openLimit(job), { key: "limit" }),
    canTrigger(job, name) && button("Trigger", () => openTrigger(name, job.Definition), { kind: "primary" }),
  ];
}

/** The front of the queue, and the latest runs that have left it. However long the queue is, both are shown. */
async function loadRuns(name) {
  const [queue, others] = await Promise.all([
    getJson(`job/${name}`, { status: "Queued", limit: MAX_QUEUED_RUNS }),
    getJson("runs", { job: name, status: `${ACTIVE},Succeeded,Failed,Deleted`, limit: MAX_RUNS }),
  ]);
  const queued = queue.length ? await getJson("runs", { id: queue.map((run) => run.Id).join(), status: "Queued" }) : [];
  const front = queued.filter((run) => !others.some((other) => other.Id === run.Id));
  return withErrors([...front.sort((one, other) => other.PositionInQueue - one.PositionInQueue), ...others]);
}

async function loadState(name) {
  const state = await getJson("jobs/status", { job: name, rows: 0 });
  return { ...state, unstarted: await loadUnstarted(state.Definitions[0]) };
}

async function loadSchedules(name) {
  const found = await getNewJson("jobs/schedules", { job: name, limit: MAX_SCHEDULES });
  const shown = await withDueTimes(found.Schedules);
  return { total: found.Total, next: found.NextTimestamp, shown, pausedJobs: found.PausedJobs };
}

function schedulesCard(name, job, schedules) {
  const add =
    mayUse("operate", name) &&
    canTrigger(job, name) &&
    button("Add schedule", () => openAddSchedule([{ ...job, Name: name }]), { kind: "small" });
  const content = ({ total, shown, pausedJobs }) => [
    schedulesTable(shown, pausedJobs, "No schedules."),
    h(
      "div",
      { class: "strip-and-legend" },
      dueTimesLegend(shown.flatMap((each) => each.dueTimes)),
      total > shown.length && link(`#schedules${queryString({ job: name })}`, `All ${count(total, "schedule")}`),
    ),
  ];
  return card("Schedules", add, loaded(schedules, content));
}

/** For a name that falls back to the default definition. Its changes tell whether it has had one of its own. */
function defaultNotice(job, changes = []) {
  const latest = changes.find((change) => change.Kind === "Definition");
  const cause =
    latest?.Action === "Removed"
      ? ["This job's definition was removed at ", time(latest.At), ". It now uses "]
      : "This job has no definition of its own. It uses ";
  return notice("default", "neutral", cause, jobLink(job.Name), ", and shares its queue and slots.");
}

export function jobView(query, name) {
  const state = new Source(() => loadState(name));
  const statistics = jobStatistics(name, query);
  const runs = new Source(() => loadRuns(name));
  const outcome = new Source(() => loadOutcome(name));
  const missing = missingWork(name);
  const schedules = new Source(() => loadSchedules(name), 4 * SECOND);
  const changes = changesSource({ job: name });

  function draw() {
    const [job] = state.value.Definitions;
    const { unstarted } = state.value;
    const pauses = pauseNotices(state.value);
    const { run, status, error, args, caller, day, triggered, waited, ran } = RUN_COLUMNS;
    const runsCard = card(
      "Runs",
      link(runsUrl({ job: name }), "All runs"),
      loaded(runs, (value) =>
        runsTable([triggered, day, args, status, error, may("admin") && caller, waited, ran, run], value, "No runs."),
      ),
    );
    const cards = [schedulesCard(name, job, schedules), runsCard];
    return [
      pageHeader(name, [badge(job.Visibility), jobBadges(job)], buttons(controls(name, job))),
      descriptionOf(job.Definition),
      name === DEFAULT_JOB &&
        notice(
          "shared",
          "neutral",
          "Jobs without a definition of their own use this one. Their runs are under their own names in ",
          link("#runs", "Runs"),
          ".",
        ),
      job.Name !== name && defaultNotice(job, changes.value),
      job.OverdueSinceTimestamp >= 0 && notice("overdue", "bad", describeLapse(job)),
      pauses,
      job.Limit && notice("limit", "waiting", "The queue ", describeRestriction(job.Limit)),
      unstartedNotice(unstarted),
      summaryCard(job, schedules.value, runs.value, outcome, pauses.length > 0),
      missing.draw(),
      startersCard(state.value.StartedBy),
      schedules.value?.total ? cards : cards.toReversed(),
      runs.value?.length !== 0 && statistics.draw({ ...job, Unstarted: unstarted.total }, state.value.Pools),
      withAside(
        changesCard(changes, { job: name }),
        card("Definition", quiet(`Source: ${job.Source}`), definitionFacts(job.Definition)),
      ),
    ];
  }

  const awaited = [runs, outcome, schedules, missing.source];
  return { title: name, required: [state], awaited, optional: [...statistics.sources, changes], draw };
}
