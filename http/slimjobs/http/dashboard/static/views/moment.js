// `#at?time=...`: what was running and queued at a past moment.

import { outcomesChart, outcomesLegend } from "../charts/outcomes.js";
import { getJson, getPage } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { HOUR, MINUTE, SECOND, elapsed, fullTime, now, number, parseTime, relative } from "../lib/format.js";
import { Source } from "../lib/source.js";
import { navigate, runsUrl, urlWith } from "../lib/urls.js";
import { absence } from "../parts/absence.js";
import { withErrors } from "../parts/errors.js";
import { gapNotice } from "../parts/gaps.js";
import { filterField, timeInput, timeOf } from "../parts/lists.js";
import { periodChoice, periodOf, rangeOf, statsSource } from "../parts/period.js";
import { RUN_COLUMNS, runsTable } from "../parts/runs.js";
import {
  buttons,
  card,
  jobLink,
  link,
  loaded,
  notice,
  pageHeader,
  segments,
  table,
  withAside,
} from "../parts/widgets.js";

const MAX_RUNS = 25;
const CLOCK_TOLERANCE_MS = 5 * SECOND; // the page does not correct a smaller error of the viewer's clock
const STEPS = [
  ["−1 h", -HOUR],
  ["−1 min", -MINUTE],
  ["−10 s", -10 * SECOND],
  ["+10 s", 10 * SECOND],
  ["+1 min", MINUTE],
  ["+1 h", HOUR],
];

export function momentView(query) {
  const given = parseTime(query.time);
  const at = given >= 0 ? given : now();
  const period = periodOf(query);
  const momentUrl = (time) => urlWith({ time: Math.max(0, Math.min(time, now())) });
  // This is decided once, but only at the first read: by then the page has the service's clock.
  let verdict;
  const isFuture = () => (verdict ??= given > now() + CLOCK_TOLERANCE_MS);
  const ofPast = (load, intervalMs) => new Source(async () => (isFuture() ? null : load()), intervalMs);
  const counts = ofPast(() => getPage("jobs/at", { time: at }), MINUTE);
  const running = ofPast(() => getJson("runs", { activeAt: at, limit: MAX_RUNS }).then(withErrors), 10 * SECOND);
  const queued = ofPast(() => getJson("runs", { queuedAt: at, limit: MAX_RUNS }).then(withErrors), 10 * SECOND);
  const stats = statsSource(
    period,
    { sum: "jobs" },
    at >= rangeOf(period).from ? undefined : at + (period.steps * period.step) / 2,
  );

  function picker() {
    const submit = (_, { elements: { time } }) => time.value && navigate(urlWith({ time: Math.max(0, timeOf(time)) }));
    return h(
      "form",
      { class: "filters", on: { submit } },
      filterField("Moment", timeInput("time", at, true), "time"),
      buttons(
        h("button", null, "Show"),
        segments(
          "Move",
          STEPS.map(([text, step]) => [text, momentUrl(at + step)]),
        ),
      ),
    );
  }

  function runsCard(title, source, { count: countKey, filter, since, emptyText }) {
    const total = counts.value?.items.reduce((sum, job) => sum + job[countKey], 0);
    const { run, job, day, args, status, error } = RUN_COLUMNS;
    const shown = [
      job,
      day,
      args,
      { title: "For", kind: "number", cell: (each) => elapsed(at - each[since]) },
      { ...status, title: "Status now", kind: "wraps" },
      error,
      run,
    ];
    const all = total > 0 && link(runsUrl({ [filter]: at }), `All ${number(total)}`);
    return card(
      title,
      all,
      loaded(source, (runs) => runsTable(shown, runs, emptyText)),
    );
  }

  function countsTable({ items: jobs }) {
    const figure = (key, filter) => (each) =>
      each[key] > 0 && link(runsUrl({ job: each.Job, [filter]: at }), number(each[key]));
    const shown = [
      { title: "Job", kind: "lead name", cell: (each) => jobLink(each.Job) },
      { title: "Running", kind: "number", cell: figure("Occupied", "activeAt") },
      { title: "Queued", kind: "number", cell: figure("Queued", "queuedAt") },
    ];
    return table(shown, jobs, (each) => each.Job, absence("All jobs were idle."));
  }

  const drawRefusal = () => [
    pageHeader("Time travel"),
    notice("future", "bad", `${fullTime(at)} is in the future. Enter a past time.`),
    picker(),
  ];

  const drawMoment = () => [
    pageHeader("Time travel", `${fullTime(at)}, ${relative(at)}`, periodChoice(period)),
    query.time &&
      !(given >= 0) &&
      notice("invalid", "waiting", "The URL's time cannot be read, so this is the present."),
    gapNotice(counts.value?.gaps, { from: at }),
    picker(),
    card(
      "Outcomes",
      outcomesLegend(),
      loaded(stats, (value) => outcomesChart(value, (from, to) => momentUrl((from + to) / 2), at), "for-chart"),
    ),
    withAside(
      [
        runsCard("Running then", running, {
          count: "Occupied",
          filter: "activeAt",
          since: "StartTimestamp",
          emptyText: "Nothing was running.",
        }),
        runsCard("Queued then", queued, {
          count: "Queued",
          filter: "queuedAt",
          since: "InQueueTimestamp",
          emptyText: "Nothing was queued.",
        }),
      ],
      card("Jobs then", null, loaded(counts, countsTable)),
    ),
  ];

  const draw = () => (isFuture() ? drawRefusal() : drawMoment());
  return { title: "Time travel", section: "Time travel", awaited: [counts, running, queued, stats], draw };
}
