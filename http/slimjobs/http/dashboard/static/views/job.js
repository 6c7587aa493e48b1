// `#/NAME`: one job with its queue, runs, schedules, charts, definition and changes.

import { durationsChart, durationsLegend } from "../charts/durations.js";
import { outcomesChart, outcomesLegend } from "../charts/outcomes.js";
import { slotsChart } from "../charts/slots.js";
import { usageCharts } from "../charts/usage.js";
import { openLimit, openPause, removeLimit, resume } from "../dialogs/queues.js";
import { openAddSchedule } from "../dialogs/schedules.js";
import { openTrigger } from "../dialogs/trigger.js";
import { getJson } from "../lib/api.js";
import { describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { MINUTE, SECOND } from "../lib/format.js";
import { may, mayUse } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { changesUrl, runsUrl } from "../lib/urls.js";
import { changesTable } from "../parts/changes.js";
import { definitionFacts } from "../parts/definition.js";
import { gapNotice } from "../parts/gaps.js";
import { DEFAULT_JOB, canTrigger, describeLapse, describeRestriction, jobBadges, summary } from "../parts/jobs.js";
import { periodChoice, periodOf, rangeOf, statsSource } from "../parts/period.js";
import { describePoolPause } from "../parts/pools.js";
import { ACTIVE, RUN_COLUMNS, runsTable } from "../parts/runs.js";
import { ledgerTable, loadInstants, nextList, schedulesTable } from "../parts/schedules.js";
import { startersCard } from "../parts/starters.js";
import {
  badge,
  button,
  buttons,
  card,
  columns,
  jobLink,
  link,
  loaded,
  notice,
  pageHeader,
  quiet,
  scheduleLink,
  withAside,
} from "../parts/widgets.js";

const MAX_RUNS = 10;
const MAX_QUEUED_RUNS = 5;
const MAX_TIMELINE_RUNS = 300;
const MAX_SCHEDULES = 100;
const MAX_LEDGERS = 2;
const LEDGER_LENGTH = 4;

function controls(name, job) {
  const canSteer = may("operate") && job.Name === name;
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
    canTrigger(job) && button("Trigger", () => openTrigger(name, job.Definition), { kind: "primary" }),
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
  return [...front.sort((one, other) => other.PositionInQueue - one.PositionInQueue), ...others];
}

async function loadSchedules(name) {
  const schedules = await getJson(`job-schedules/${name}`);
  const ledgers = await Promise.all(
    schedules.slice(0, MAX_LEDGERS).map((each) => loadInstants(each, LEDGER_LENGTH, LEDGER_LENGTH)),
  );
  return { schedules, ledgers };
}

function ledgerSection(ledger) {
  const { Name: job, Id: id } = ledger.schedule;
  const words = describeSchedule(ledger.schedule);
  const part = (title, content) => h("div", null, h("h3", null, title, scheduleLink(job, id, words)), content);
  return h(
    "div",
    { class: "columns ledger", key: id },
    part("Next runs: ", nextList(ledger)),
    part("Past runs: ", ledgerTable(ledger)),
  );
}

export function jobView(query, name) {
  const period = periodOf(query);
  const state = new Source(() => getJson("jobs/status", { job: name, rows: 0 }));
  const stats = statsSource(period, { job: name });
  const timeline = new Source(
    () => getJson("runs", { job: name, started: true, from: rangeOf(period).from, limit: MAX_TIMELINE_RUNS }),
    4 * SECOND,
  );
  const runs = new Source(() => loadRuns(name));
  const schedules = new Source(() => loadSchedules(name), 4 * SECOND);
  const changes = new Source(() => getJson("changes", { job: name, limit: 8 }), 4 * SECOND);
  const allJobs = new Source(
    async () => (may("admin") ? (await getJson("jobs/status", { rows: 0 })).Definitions : []),
    MINUTE,
  );

  function draw() {
    const [job] = state.value.Definitions;
    const pausedPools = (state.value.Pools ?? []).filter((pool) => pool.Pause && pool.Jobs.includes(job.Name));
    const stepUrl = (from, to) => runsUrl({ job: name, from, to });
    const chart = (show) => loaded(stats, show, "for-chart");
    const { run, status, args, caller, triggered, waited, ran } = RUN_COLUMNS;
    const addSchedule =
      mayUse("operate") &&
      canTrigger(job) &&
      button("Add schedule", () => openAddSchedule(name, job.Definition), { kind: "small" });
    return [
      pageHeader(name, [badge(job.Visibility), jobBadges(job)], buttons(controls(name, job))),
      job.Definition.Description && h("p", { class: "description", key: "description" }, job.Definition.Description),
      name === DEFAULT_JOB &&
        notice(
          "shared",
          "neutral",
          "Jobs without a definition of their own use this one. Their runs are under their own names in ",
          link("#runs", "Runs"),
          ".",
        ),
      job.Name !== name &&
        notice(
          "default",
          "neutral",
          "This job has no definition of its own. It uses ",
          jobLink(job.Name),
          ", and shares its queue and slots.",
        ),
      job.OverdueSinceTimestamp >= 0 && notice("overdue", "bad", describeLapse(job)),
      job.Pause && notice("pause", "waiting", "The queue ", describeRestriction(job.Pause)),
      ...pausedPools.map((pool) => notice(`pool ${pool.Name}`, "waiting", describePoolPause(pool))),
      job.Limit && notice("limit", "waiting", "The queue ", describeRestriction(job.Limit)),
      card(
        "Runs",
        link(runsUrl({ job: name }), "All runs"),
        loaded(runs, (value) =>
          runsTable([triggered, args, status, may("admin") && caller, waited, ran, run], value, "No runs."),
        ),
      ),
      startersCard(name, allJobs.value ?? []),
      card(
        "Schedules",
        addSchedule,
        loaded(schedules, (value) => [
          schedulesTable(value.schedules.slice(0, MAX_SCHEDULES)),
          value.ledgers.map(ledgerSection),
        ]),
      ),
      h("div", { class: "section-header", key: "statistics" }, h("h2", null, "Statistics"), periodChoice(period)),
      stats.value && gapNotice(stats.value.gaps, stats.value),
      columns(
        summary([job], stats.value, period, name),
        card(
          "Outcomes",
          outcomesLegend(),
          chart((value) => outcomesChart(value, stepUrl)),
        ),
      ),
      columns(
        card(
          "Wait time",
          durationsLegend(),
          chart((value) => durationsChart(value, "WaitMilliseconds", stepUrl)),
        ),
        card(
          "Run time",
          durationsLegend(),
          chart((value) => durationsChart(value, "RunMilliseconds", stepUrl)),
        ),
      ),
      usageCharts(timeline.value ?? []),
      card(
        "Slots",
        timeline.value?.length === MAX_TIMELINE_RUNS && quiet(`The last ${MAX_TIMELINE_RUNS} runs`),
        loaded(timeline, (value) => slotsChart(value, job.NumberParallelJob, rangeOf(period).from)),
      ),
      withAside(
        card("Changes", link(changesUrl({ job: name }), "All changes"), loaded(changes, changesTable)),
        card("Definition", quiet(`Source: ${job.Source}`), definitionFacts(job.Definition)),
      ),
    ];
  }

  const awaited = [runs, schedules, allJobs];
  return { title: name, required: [state], awaited, optional: [stats, timeline, changes], draw };
}
