// The latest outcomes of a job, the newest on the right. Failures are taller, so that colour is not the only sign.

import { h, svg } from "../lib/dom.js";
import { count, shortTime } from "../lib/format.js";
import { runUrl } from "../lib/urls.js";
import { absence } from "../parts/absence.js";
import { hiddenText, statusOf, toneOf } from "../parts/widgets.js";
import { markLink } from "./axes.js";

export const STRIP_LENGTH = 20;

const PITCH = 8;
const HEIGHT = 20;

/** @param runs ended runs, the latest first */
export function outcomeStrip(runs) {
  const cells = Array.from({ length: STRIP_LENGTH }, (_, age) => {
    const run = runs[age];
    const height = run && statusOf(run) === "Failed" ? HEIGHT : 12;
    const shape = { x: (STRIP_LENGTH - 1 - age) * PITCH, y: (HEIGHT - height) / 2, width: PITCH - 2, height, rx: 1.5 };
    if (!run) return svg("rect", { class: "track", ...shape });
    const reason = statusOf(run) === "Failed" ? `\n${run.Reason}` : "";
    const tip = `${statusOf(run)} at ${shortTime(run.FinishTimestamp)}${reason}`;
    return markLink(
      run.Id,
      runUrl(run.Job, run.Id),
      tip,
      svg("rect", { class: `mark ${toneOf(statusOf(run))}`, ...shape }),
    );
  });
  const failed = runs.filter((run) => statusOf(run) === "Failed").length;
  return h(
    "span",
    { class: "strip" },
    hiddenText(runs.length ? `${failed} of the last ${count(runs.length, "run")} failed` : absence("No run has ended.")),
    svg("svg", { width: STRIP_LENGTH * PITCH - 2, height: HEIGHT, "aria-hidden": "true" }, cells),
  );
}
