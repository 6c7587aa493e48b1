// `#schedules`: the schedules of all jobs, filtered and in pages.

import { openAddSchedule } from "../dialogs/schedules.js";
import { getJson } from "../lib/api.js";
import { h, lazy } from "../lib/dom.js";
import { SECOND } from "../lib/format.js";
import { mayUse } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { absence } from "../parts/absence.js";
import { canTrigger } from "../parts/jobs.js";
import { PAGE_SIZE, choiceFilter, filterForm, textFilter } from "../parts/lists.js";
import { pageButtons, pageOf } from "../parts/paging.js";
import { findSchedules } from "../parts/schedule-search.js";
import { schedulesTable } from "../parts/schedules.js";
import { buttons, note, pageHeader, select } from "../parts/widgets.js";

function addForm(jobs, preferred) {
  const submit = (_, form) => {
    const job = jobs.find((each) => each.Name === form.elements.job.value);
    openAddSchedule(job.Name, job.Definition);
  };
  const names = jobs.map((job) => job.Name);
  const controls = () => [
    select(
      { name: "job", "aria-label": "Job of the new schedule" },
      names.map((name) => [name, name]),
      names.includes(preferred) ? preferred : names[0],
    ),
    h("button", { class: "primary" }, "Add schedule"),
  ];
  return jobs.length > 0 && h("form", { on: { submit } }, lazy(buttons(), [names, preferred], controls));
}

function filters(query, names) {
  const choices = names.map((name) => [name, name]);
  return filterForm([
    choiceFilter("Job", "job", query, choices),
    textFilter("Text", "q", query, "Job, alias, time, input or “paused”", "search"),
  ]);
}

export function schedulesView(query) {
  const source = new Source(async () => {
    const { Definitions: jobs } = await getJson("jobs/status", { rows: 0 });
    const names = [...new Set(jobs.flatMap((job) => job.Schedules.map((each) => each.Name)))];
    return { jobs, names, ...(await findSchedules(jobs, query)) };
  }, 4 * SECOND);

  function draw() {
    const { jobs, names, matches, lacksUndefinedJobs } = source.value;
    const page = pageOf(matches, PAGE_SIZE, "page");
    const emptyText = absence(query.job || query.q ? "No schedule matches." : "No schedules.");
    return [
      pageHeader("Schedules", null, mayUse("operate") && addForm(jobs.filter(canTrigger), query.job)),
      lazy(h("div", { key: "filters" }), [query, names], () => filters(query, names)),
      h(
        "section",
        { class: "card", "aria-label": "All schedules" },
        schedulesTable(page.items, emptyText, true),
        pageButtons(page, "schedules"),
        lacksUndefinedJobs &&
          note("Some jobs without a definition may be missing here. Their own pages have their schedules."),
      ),
    ];
  }

  return { title: "Schedules", section: "Schedules", required: [source], draw };
}
