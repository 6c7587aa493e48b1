// `#schedules`: the schedules of all jobs.

import { openAddSchedule } from "../dialogs/schedules.js";
import { getJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { mayUse } from "../lib/service.js";
import { Source } from "../lib/source.js";
import { canTrigger } from "../parts/jobs.js";
import { schedulesTable } from "../parts/schedules.js";
import { buttons, note, pageHeader, select } from "../parts/widgets.js";

const MAX_ROWS = 500;

function addForm(jobs) {
  const submit = (_, form) => {
    const job = jobs.find((each) => each.Name === form.elements.job.value);
    openAddSchedule(job.Name, job.Definition);
  };
  const choice = () =>
    select(
      { name: "job", "aria-label": "Job of the new schedule" },
      jobs.map((job) => [job.Name, job.Name]),
      jobs[0].Name,
    );
  return (
    jobs.length > 0 &&
    h("form", { on: { submit } }, buttons(choice(), h("button", { class: "primary" }, "Add schedule")))
  );
}

export function schedulesView() {
  const state = new Source(() => getJson("jobs/status", { rows: 0 }));

  function draw() {
    // They stay in the order of their jobs. Sorted by their next instants, they would move under the pointer.
    const schedules = state.value.Definitions.flatMap((job) => job.Schedules);
    return [
      pageHeader("Schedules", null, mayUse("operate") && addForm(state.value.Definitions.filter(canTrigger))),
      h(
        "section",
        { class: "card", "aria-label": "All schedules" },
        schedulesTable(schedules.slice(0, MAX_ROWS), true),
        schedules.length > MAX_ROWS &&
          note(`These are the first ${MAX_ROWS} of ${count(schedules.length, "schedule")}.`),
      ),
    ];
  }

  return { title: "Schedules", section: "Schedules", required: [state], draw };
}
