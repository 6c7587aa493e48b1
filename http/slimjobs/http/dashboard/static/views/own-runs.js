// `#/` and `#/NAME` for the role `trigger`: the jobs that it may start, and its own runs.

import { openTrigger } from "../dialogs/trigger.js";
import { getJson } from "../lib/api.js";
import { Source } from "../lib/source.js";
import { runsUrl } from "../lib/urls.js";
import { withErrors } from "../parts/errors.js";
import { canTrigger, jobBadges, slotsMeter, usableSlots } from "../parts/jobs.js";
import { pageButtons, pageOf } from "../parts/paging.js";
import { RUN_COLUMNS, runsTable } from "../parts/runs.js";
import { button, card, jobLink, link, loaded, pageHeader, table } from "../parts/widgets.js";

const MAX_RUNS = 20;
const JOBS_PER_PAGE = 20;

/** @param {string} [name] the only job to show */
export function ownRunsView(name) {
  const state = new Source(() => getJson("jobs/status", { job: name, rows: 0 }));
  const runs = new Source(() => getJson("runs", { job: name, limit: MAX_RUNS }).then(withErrors));
  const trigger = (job) =>
    canTrigger(job, name ?? job.Name) &&
    button("Trigger", () => openTrigger(name ?? job.Name, job.Definition), {
      kind: "small",
      label: `Trigger ${name ?? job.Name}`,
    });
  const jobColumns = [
    { title: "Job", kind: "lead name", cell: (job) => [jobLink(job.Name), jobBadges(job)] },
    { title: "Slots", cell: (job) => slotsMeter(job.Occupied, usableSlots(job, state.value.Pools)) },
    { title: "Actions", kind: "controls corner", cell: trigger },
  ];

  function draw() {
    const { run, job, day, status, error, args, triggered, waited, ran } = RUN_COLUMNS;
    const page = pageOf(state.value.Definitions, JOBS_PER_PAGE, "page");
    return [
      pageHeader(name ?? "Overview"),
      card(
        "Jobs",
        null,
        table(jobColumns, page.items, (each) => each.Name, "There are no jobs that you may trigger."),
        pageButtons(page, "jobs"),
      ),
      card(
        "Your runs",
        link(runsUrl({ job: name }), "All your runs"),
        loaded(runs, (value) =>
          runsTable([job, day, args, status, error, triggered, waited, ran, run], value, "No runs."),
        ),
      ),
    ];
  }

  return { title: name, section: name ? undefined : "Overview", required: [state], optional: [runs], draw };
}
