// `#runs`: search in all runs, and act on a selection of them.

import { confirmMany } from "../dialogs/runs.js";
import { getJson, getNewPage } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count, fullTime } from "../lib/format.js";
import { may, redraw, refresh } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { rememberUrl, runUrl, urlWith } from "../lib/urls.js";
import { withErrors } from "../parts/errors.js";
import { gapNotice } from "../parts/gaps.js";
import { jobFilter } from "../parts/job-filter.js";
import {
  PAGE_SIZE,
  choiceFilter,
  csvButton,
  dayFilter,
  filterForm,
  filterOf,
  pager,
  textFilter,
  timeFilter,
} from "../parts/lists.js";
import { noMatchHint } from "../parts/pasted-filters.js";
import { RunsOutputSearch } from "../parts/runs-output-search.js";
import { ACTIVE, RUN_COLUMNS, runsTable } from "../parts/runs.js";
import { exactFilterOffer } from "../parts/search-warning.js";
import { button, buttons, loaded, pageHeader } from "../parts/widgets.js";

const FILTERS = [
  "q",
  "param",
  "job",
  "jobs",
  "status",
  "reason",
  "caller",
  "day",
  "from",
  "to",
  "schedule",
  "group",
  "activeAt",
  "queuedAt",
  "concurrencyKey",
  "unresolved",
];
const STATUSES = [
  ["Queued", "Queued"],
  [ACTIVE, "Running"],
  ["Succeeded", "Succeeded"],
  ["Failed", "Failed"],
  ["Deleted", "Deleted"],
];
const RUN_ID = /^(?:.*-slimfaas-job-|[\w.-]+\/)?([a-z2-7]{16})$/;

/** The filters that only links set, each with a link that removes it. */
function linkedFilters({ jobs, schedule, group, concurrencyKey, activeAt, queuedAt, unresolved }) {
  const chip = (name, text) =>
    h(
      "a",
      {
        class: "button small",
        href: urlWith({ [name]: null, continue: null }),
        "aria-label": `Remove the filter: ${text}`,
      },
      `${text} ×`,
    );
  const at = (ms) => (typeof ms === "number" ? fullTime(ms) : ms);
  const chips = [
    jobs && chip("jobs", `Jobs that match ${jobs}`),
    unresolved &&
      chip("unresolved", `Failures that are not retried${unresolved === "latest" ? ", one of each job" : ""}`),
    schedule && chip("schedule", `Schedule ${schedule}`),
    concurrencyKey && chip("concurrencyKey", `Key ${concurrencyKey}`),
    group && chip("group", `Items of ${group}`),
    activeAt && chip("activeAt", `Running at ${at(activeAt)}`),
    queuedAt && chip("queuedAt", `Queued at ${at(queuedAt)}`),
  ];
  return chips.some(Boolean) && h("div", { class: "buttons", key: "chips" }, chips);
}

/** The time from which the history must be complete for a filter. A day begins first at UTC+14. */
const startOf = ({ from, activeAt, queuedAt, day }) =>
  from ?? activeAt ?? queuedAt ?? (day && Date.parse(`${day}T00:00+14:00`));

export function runsView(query) {
  const filter = filterOf(query, FILTERS);
  const selected = new Set();
  let isAllSelected = false;

  /** While runs are selected, the page keeps its rows: only their contents are read again. */
  async function loadPage() {
    const before = page.value;
    if (!selected.size || !before) {
      const loadedPage = await getNewPage("runs", { ...filter, limit: PAGE_SIZE, continue: query.continue });
      const items = await withErrors(loadedPage.items);
      return selected.size && before ? before : { ...loadedPage, items };
    }
    const items = await getJson("runs", { id: before.items.map((run) => run.Id).join() });
    return { ...before, items: await withErrors(items) };
  }

  /** A search for the id of a run finds that run, whatever its arguments. */
  async function loadSearch() {
    const id = !page.value?.items.length && !query.continue && filter.q?.match(RUN_ID)?.[1];
    const isStillHere = rememberUrl();
    const [found] = id ? await getJson("runs", { id }) : [];
    if (found && isStillHere()) location.replace(runUrl(found.Job, id));
    return loadPage();
  }

  const page = new Source(loadSearch);
  const jobs = jobFilter(query);
  // Selections and exports cannot filter by output, so its search has neither.
  const output = query.grep ? new RunsOutputSearch(query.grep, filter) : null;

  function setSelected(runs, isSelected) {
    for (const run of runs) selected[isSelected ? "add" : "delete"](run.Id);
    isAllSelected = false;
    if (selected.size) redraw();
    else refresh();
  }

  const checkbox = (label, runs) =>
    h("input", {
      type: "checkbox",
      "aria-label": label,
      checked: runs.every((run) => selected.has(run.Id)),
      on: { change: (_, element) => setSelected(runs, element.checked) },
    });

  function selectionBar({ items, next }) {
    const clear = () =>
      setSelected(
        [...selected].map((Id) => ({ Id })),
        false,
      );
    // With `param`, a selected group does not take along items that have another value.
    const chosen = () => (isAllSelected ? filter : { id: [...selected].join(), param: filter.param });
    const act = (action) => () => confirmMany(action, chosen(), clear, { listFilter: filter });
    const selectAll = () => {
      isAllSelected = true;
      redraw();
    };
    const hasBulkFilter = Object.keys(filter).length > 0 && !filter.unresolved && !filter.jobs; // bulk actions lack both
    const isPageSelected = items.every((run) => selected.has(run.Id) || !may("operate", run.Job));
    const canSelectAll = !isAllSelected && isPageSelected && (next || query.continue) && hasBulkFilter;
    return h(
      "div",
      { class: "selection", key: "selection", role: "region", "aria-label": "Selection" },
      h(
        "strong",
        { role: "status" },
        isAllSelected ? "All matching runs selected" : `${count(selected.size, "run")} selected`,
      ),
      canSelectAll && button("Select all that match", selectAll, { kind: "plain" }),
      buttons(
        button("Retry", act("retry")),
        button("Cancel", act("cancel")),
        button("Delete", act("delete")),
        button("Deselect", clear, { kind: "plain" }),
      ),
    );
  }

  function list(value) {
    const { run, job, status, error, args, caller, day, triggered, waited, ran } = RUN_COLUMNS;
    const operated = value.items.filter((each) => may("operate", each.Job));
    const selection = {
      title: "Select",
      kind: "select plain",
      head: operated.length > 0 && checkbox("Select all runs of this page", operated),
      cell: (each) => may("operate", each.Job) && checkbox(`Select ${each.Id}`, [each]),
    };
    const emptyText = Object.keys(filter).length ? "No runs match." : "No runs.";
    return [
      runsTable(
        [
          may("operate", filter.job) && selection,
          job,
          day,
          args,
          status,
          error,
          may("admin") && caller,
          triggered,
          waited,
          ran,
          run,
        ],
        value.items,
        emptyText,
        noMatchHint(query),
      ),
      pager(query.continue, value.next),
    ];
  }

  const draw = () => [
    pageHeader("Runs", null, !output && csvButton("runs", { ...filter, allColumns: true })),
    filterForm([
      textFilter("Arguments or id", "q", query, "Search", "search"),
      textFilter("Text in the output", "grep", query, "Any", "parameter"),
      textFilter("Parameter", "param", query, "NAME=VALUE", "parameter"),
      jobs.field(),
      choiceFilter("Status", "status", query, STATUSES),
      textFilter("Reason", "reason", query, "Any"),
      may("admin") && textFilter("Caller", "caller", query, "Anyone"),
      dayFilter("Scheduled day", "day", query),
      timeFilter("From", "from", query),
      timeFilter("To", "to", query),
    ]),
    linkedFilters(filter),
    exactFilterOffer(filter),
    gapNotice((output ?? page.value)?.gaps, { from: startOf(filter), to: filter.to }),
    h("section", { class: "card", "aria-label": "Results" }, output ? output.draw() : loaded(page, list)),
    selected.size > 0 && page.value && selectionBar(page.value),
  ];

  const afterDraw = () => output?.advance();
  return { title: "Runs", section: "Runs", awaited: output ? [] : [page], optional: [jobs.source], draw, afterDraw };
}
