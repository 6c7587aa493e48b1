// `#schedules`: the schedules of all jobs.

import { getJson } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { count } from "../lib/format.js";
import { Source } from "../lib/source.js";
import { schedulesTable } from "../parts/schedules.js";
import { note, pageHeader } from "../parts/widgets.js";

const MAX_ROWS = 500;

export function schedulesView() {
  const state = new Source(() => getJson("jobs/status", { rows: 0 }));

  function draw() {
    // They stay in the order of their jobs. Sorted by their next instants, they would move under the pointer.
    const schedules = state.value.Definitions.flatMap((job) => job.Schedules);
    return [
      pageHeader("Schedules", "To add one, open its job."),
      h(
        "section",
        { class: "card", "aria-label": "All schedules" },
        schedulesTable(schedules.slice(0, MAX_ROWS), true),
        schedules.length > MAX_ROWS && note(`These are the first ${MAX_ROWS} of ${count(schedules.length, "schedule")}.`),
      ),
    ];
  }

  return { title: "Schedules", section: "Schedules", required: [state], draw };
}
