// `#changes`: who changed definitions, schedules, queues and the cluster, and how.

import { getNewPage } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { may } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { changesTable } from "../parts/changes.js";
import { gapNotice } from "../parts/gaps.js";
import { jobFilter } from "../parts/job-filter.js";
import {
  PAGE_SIZE,
  choiceFilter,
  csvButton,
  filterForm,
  filterOf,
  pager,
  textFilter,
  timeFilter,
} from "../parts/lists.js";
import { loaded, pageHeader } from "../parts/widgets.js";

/** "Schedule" also takes `sync / acme`, as the column "Of" shows it. */
function asRequest(filter) {
  const [, job, schedule] = filter.schedule?.match(/^([^/]+?) *\/ *(.+)$/) ?? [];
  return job ? { ...filter, job, schedule } : filter;
}

export function changesView(query) {
  const shown = filterOf(query, ["job", "kind", "schedule", "caller", "from", "to"]);
  const filter = asRequest(shown);
  const page = new Source(() => getNewPage("changes", { ...filter, limit: PAGE_SIZE, continue: query.continue }));
  const jobs = jobFilter(query);
  const kinds = ["Definition", "Schedule", "Queue", ...(may("admin") ? ["Pool", "Member", "Cluster"] : [])];

  const draw = () => [
    pageHeader("Changes", null, csvButton("changes", { ...shown, allColumns: true }, asRequest)),
    filterForm([
      jobs.field(),
      choiceFilter(
        "Kind",
        "kind",
        query,
        kinds.map((kind) => [kind, kind]),
      ),
      textFilter("Schedule", "schedule", query, "Job/alias, or id"),
      may("admin") && textFilter("Caller", "caller", query, "Anyone"),
      timeFilter("From", "from", query),
      timeFilter("To", "to", query),
    ]),
    gapNotice(page.value?.gaps, filter, "Changes"),
    h(
      "section",
      { class: "card", "aria-label": "Results" },
      loaded(page, ({ items, next }) => [changesTable(items), pager(query.continue, next)]),
    ),
  ];

  return { title: "Changes", section: "Changes", awaited: [page], optional: [jobs.source], draw };
}
