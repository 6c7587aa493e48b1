// `#schedules`: the schedules of all jobs, filtered and in pages. The node searches and sorts them.

import { openAddSchedule } from "../dialogs/schedules.js";
import { ApiError, getJson, getNewJson } from "../lib/api.js";
import { h, lazy } from "../lib/dom.js";
import { MINUTE, SECOND, count } from "../lib/format.js";
import { isExternal, mayUse, refresh } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { currentUrl, jobUrl, rememberUrl } from "../lib/urls.js";
import { absence } from "../parts/absence.js";
import { canTrigger } from "../parts/jobs.js";
import { PAGE_SIZE, choiceFilter, filterForm, textFilter } from "../parts/lists.js";
import { pageButtons } from "../parts/paging.js";
import { schedulesTable } from "../parts/schedules.js";
import { perform } from "../parts/toasts.js";
import { button, link, note, notice, pageHeader } from "../parts/widgets.js";

const MAX_PAGE = 1_000_000;
const NO_MATCHES = { Total: 0, Schedules: [], Jobs: [], Owing: [] };

const pageInUrl = () => Math.max(1, Math.min(Math.trunc(Number(currentUrl().query.page)) || 1, MAX_PAGE));

/** The page with this number, or the last one if there are fewer. */
async function loadPage({ job, q, owing }, current) {
  if (job && !/^\w[\w.-]*$/.test(job)) return { ...NO_MATCHES, current: 1 };
  const offset = (current - 1) * PAGE_SIZE;
  const found = await getNewJson("jobs/schedules", { job, q, owing, offset, limit: PAGE_SIZE });
  const last = Math.max(1, Math.ceil(found.Total / PAGE_SIZE));
  return current > last ? loadPage({ job, q, owing }, last) : { ...found, current };
}

/** Opens the form for this job, or with a choice of all. Only the form needs their definitions. */
const addSchedule = (job) =>
  perform("add a schedule", async () => {
    const isSameUrl = rememberUrl();
    const { Definitions: definitions } = await getJson("jobs/status", { job, rows: 0 });
    const jobs = definitions
      .map((each) => ({ ...each, Name: job || each.Name }))
      .filter((each) => canTrigger(each, each.Name));
    if (!jobs.length) throw new ApiError(0, job ? `${job} has nothing to run.` : absence("No job can be triggered."));
    if (isSameUrl()) openAddSchedule(jobs);
  });

function filters(query, names) {
  const choices = names.map((name) => [name, name]);
  return filterForm([
    choiceFilter("Job", "job", query, choices),
    !isExternal() && choiceFilter("Show", "owing", query, [["true", "With missing times"]]),
    textFilter("Text", "q", query, "Job, alias, input, “02:30” or “paused”", "search"),
  ]);
}

/** A job with only one such schedule needs no line. That schedule's row leads to its failed or skipped time. */
const owingNotice = ({ Job: job, Count: schedules }) =>
  schedules > 1 &&
  notice(
    `owing ${job}`,
    "bad",
    `${job}: ${count(schedules, "schedule")} have missing times. `,
    link(jobUrl(job), "Open its missing work"),
  );

export function schedulesView(query) {
  let requestedPage;
  const source = new Source(() => {
    requestedPage = pageInUrl();
    return loadPage(query, requestedPage);
  }, 4 * SECOND);
  // A search within one job does not name the other jobs, which the filter offers.
  const unfiltered = query.job ? new Source(() => getNewJson("jobs/schedules", { limit: 1 }), MINUTE) : source;

  function draw() {
    const { Schedules: items, Total: total, Owing: owing, current } = source.value;
    const names = unfiltered.value?.Jobs ?? [];
    const emptyText = absence(query.job || query.q || query.owing ? "No schedule matches." : "No schedules.");
    const add =
      mayUse("operate", query.job) && button("Add schedule", () => addSchedule(query.job), { kind: "primary" });
    return [
      pageHeader("Schedules", null, add),
      lazy(h("div", { key: "filters" }), [query, names], () => filters(query, names)),
      owing.map(owingNotice),
      h(
        "section",
        { class: "card", "aria-label": "All schedules" },
        schedulesTable(items, source.value.PausedJobs, emptyText, true),
        pageButtons({ items, parameter: "page", current, size: PAGE_SIZE, total }, "schedules"),
      ),
    ];
  }

  // The pager changes the URL, and only draws the view again.
  function afterDraw() {
    if (requestedPage === pageInUrl()) return;
    requestedPage = pageInUrl();
    refresh();
  }

  const drawMissing = () => Object.keys(query).length > 0 && note(link("#schedules", "All schedules"));
  const awaited = query.job ? [unfiltered] : [];
  return { title: "Schedules", section: "Schedules", required: [source], awaited, draw, afterDraw, drawMissing };
}
