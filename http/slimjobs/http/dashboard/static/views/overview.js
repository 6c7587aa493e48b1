// `#/`: problems, outcomes over time, all jobs, and what fails, runs and waits.

import { outcomesChart, outcomesLegend } from "../charts/outcomes.js";
import { STRIP_LENGTH, outcomeStrip } from "../charts/strip.js";
import { retryRun } from "../dialogs/runs.js";
import { openTrigger } from "../dialogs/trigger.js";
import { getJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { SECOND, count, number, percent } from "../lib/format.js";
import { isInternal, redraw } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { runsUrl } from "../lib/urls.js";
import { jobBadges, nextInstant, oldestWait, slotsMeter, withJob } from "../parts/jobs.js";
import { periodChoice, periodOf, rangeOf, statsSource, totals } from "../parts/period.js";
import { problemList } from "../parts/problems.js";
import { ACTIVE, RUN_COLUMNS, runsTable } from "../parts/runs.js";
import { ago, button, card, columns, figures, jobLink, link, loaded, pageHeader, quiet, status, statusOf, table } from "../parts/widgets.js";

const MAX_RUNS = 8;
const MAX_UNFILTERED_JOBS = 10;

const sum = (jobs, key) => jobs.reduce((total, job) => total + job[key], 0);

function summary(jobs, stats, period) {
  const { succeeded, failed } = totals(stats?.rows ?? []);
  const longest = jobs.filter((job) => job.Queued).toSorted((one, other) => one.OldestQueuedTimestamp - other.OldestQueuedTimestamp)[0];
  const ended = (word) => runsUrl({ status: word, from: stats?.from });
  return figures([
    { label: "Running", value: number(sum(jobs, "Occupied")), detail: `of ${count(sum(jobs, "NumberParallelJob"), "slot")}`, href: runsUrl({ status: ACTIVE }) },
    { label: "Queued", value: number(sum(jobs, "Queued")), detail: longest ? `oldest for ${oldestWait(longest)}` : "nothing waits", href: runsUrl({ status: "Queued" }) },
    { label: "Succeeded", value: stats ? number(succeeded) : "…", detail: `in the last ${period.text}`, href: ended("Succeeded") },
    {
      label: "Failed",
      value: stats ? number(failed) : "…",
      detail: failed ? `${percent(failed, failed + succeeded)} of those that ended` : `in the last ${period.text}`,
      href: ended("Failed"),
      tone: failed ? "bad" : null,
    },
  ]);
}

function failureRate(job, stats) {
  const { succeeded, failed } = totals(stats?.rows.filter((row) => row.Job === job.Name) ?? []);
  if (!failed) return succeeded > 0 && quiet("0%");
  const href = runsUrl({ job: job.Name, status: "Failed", from: stats.from });
  return h("a", { class: "bad", href, "data-tip": `${number(failed)} of ${count(failed + succeeded, "run")}` }, percent(failed, failed + succeeded));
}

const jobsTable = (jobs, recentOf, stats, period, emptyText) =>
  table(
    [
      { title: "Job", kind: "lead name", cell: (job) => [jobLink(job.Name), jobBadges(job)] },
      { title: "Recent runs", kind: "plain", cell: (job) => outcomeStrip(recentOf(job.Name)) },
      { title: `Failed, ${period.name}`, kind: "number", cell: (job) => failureRate(job, stats) },
      { title: "Slots", cell: slotsMeter },
      { title: "Queued", kind: "number", cell: (job) => job.Queued > 0 && link(runsUrl({ job: job.Name, status: "Queued" }), number(job.Queued)) },
      { title: "Oldest wait", kind: "number", cell: oldestWait },
      { title: "Last ended", kind: "number optional", cell: (job) => job.LastEnded && ago(job.LastEnded.FinishTimestamp) },
      { title: "Next", kind: "number", cell: (job) => ago(nextInstant(job)) },
      {
        title: "Actions",
        kind: "controls corner",
        cell: (job) => !job.Removed && button("Trigger", () => openTrigger(job.Name, job.Definition), { kind: "small", label: `Trigger ${job.Name}` }),
      },
    ],
    jobs,
    (job) => job.Name,
    emptyText,
  );

function failuresTable(runs, period) {
  const { run, job, args, status: outcome } = RUN_COLUMNS;
  const retry = (each) => button("Retry", () => retryRun(each), { kind: "small", label: `Retry ${each.Id}` });
  const failed = runs.filter((each) => statusOf(each) === "Failed").sort((one, other) => other.FinishTimestamp - one.FinishTimestamp);
  return runsTable(
    [
      run,
      job,
      outcome,
      args,
      { title: "Ended", kind: "number", cell: (each) => ago(each.FinishTimestamp) },
      isInternal() && { title: "Actions", kind: "controls corner", cell: retry },
    ],
    failed.slice(0, MAX_RUNS),
    runs.length ? "The latest runs that did not succeed were all cancelled." : `No run failed in the last ${period.text}.`,
  );
}

/** The runs that have been active or queued for the longest time. */
function oldestCard(title, jobs, { rows, total, since, statuses, columns: shown, emptyText }) {
  const runs = jobs.flatMap((job) => job[rows]).sort((one, other) => one[since] - other[since]).slice(0, MAX_RUNS).map(withJob);
  const all = sum(jobs, total) > runs.length && link(runsUrl({ status: statuses }), `All ${number(sum(jobs, total))}`);
  return card(title, all, runsTable([RUN_COLUMNS.run, RUN_COLUMNS.job, ...shown], runs, emptyText));
}

export function overview(query) {
  const period = periodOf(query);
  const state = new Source(() => getJson("jobs/status", { rows: MAX_RUNS }));
  const recent = new Source(() => getJson("jobs/recent", { limit: STRIP_LENGTH }));
  const stats = statsSource(period);
  const failures = new Source(() => getJson("runs", { status: "Failed", from: rangeOf(period).from, limit: 4 * MAX_RUNS }), 5 * SECOND);
  let nameFilter = "";
  const filterByName = (_, element) => {
    nameFilter = element.value.trim().toLowerCase();
    redraw();
  };

  function draw() {
    const jobs = state.value.Definitions;
    const recentOf = (name) => recent.value?.find((each) => each.Job === name)?.Runs ?? [];
    const problems = problemList(state.value, recentOf);
    const search = jobs.length > MAX_UNFILTERED_JOBS && h("input", { type: "search", placeholder: "Find a job", "aria-label": "Find a job", on: { input: filterByName } });
    const shown = jobs.filter((job) => job.Name.toLowerCase().includes(nameFilter));
    const stepUrl = (from, to) => runsUrl({ from, to });
    return [
      pageHeader("Overview", !problems && recent.value && h("span", { class: "all-clear" }, status("Nothing needs attention", "good")), periodChoice(period)),
      problems && card("Needs attention", null, problems),
      columns(summary(jobs, stats.value, period), card("Outcomes", outcomesLegend(), loaded(stats, (value) => outcomesChart(value, stepUrl), "for-chart"))),
      card("Jobs", search, jobsTable(shown, recentOf, stats.value, period, jobs.length ? "No job has such a name." : "There are no jobs that you may see.")),
      card("Latest failures", link(runsUrl({ status: "Failed" }), "All failed runs"), loaded(failures, (runs) => failuresTable(runs, period))),
      columns(
        oldestCard("Running", jobs, {
          rows: "Active",
          total: "Occupied",
          since: "StartTimestamp",
          statuses: ACTIVE,
          columns: [RUN_COLUMNS.status, RUN_COLUMNS.ran],
          emptyText: "No active runs.",
        }),
        oldestCard("Queued", jobs, {
          rows: "Queue",
          total: "Queued",
          since: "InQueueTimestamp",
          statuses: "Queued",
          columns: [RUN_COLUMNS.status, RUN_COLUMNS.waited],
          emptyText: "No queued runs.",
        }),
      ),
    ];
  }

  return { section: "Overview", required: [state], optional: [recent, stats, failures], draw };
}
