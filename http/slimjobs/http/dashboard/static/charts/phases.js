// Where the time of a run went: one bar from its trigger to its end, and a list of its parts.

import { attemptReasonText } from "../lib/causes.js";
import { h, svg } from "../lib/dom.js";
import { duration, elapsed, now, shortTime } from "../lib/format.js";
import { hasEnded, joined, runLink, time, withLocalTimes } from "../parts/widgets.js";
import { percentage, positionIn, span } from "./axes.js";

const HEIGHT = 20;
const LABEL_HEIGHT = 16;
const MAX_LINKS = 3;

/** Where waits overlap, the later kind in this table is shown. */
const WAITS = {
  Ahead: "Behind other runs",
  Cap: "Waiting for a slot",
  Pool: "Waiting for a pool",
  Key: "Waiting for its key",
  Limit: "Queue limited",
  Dependency: "Waiting for a dependency",
  Paused: "Queue paused",
  Group: "Waiting for its group",
  NotBefore: "Delayed",
};

/** A program that is stopped before its work is done may also exit with 0. */
function hasSucceeded(run, attempt) {
  const hasFailedItsRun = run.Status === "Failed" && attempt === run.AttemptList.at(-1);
  return attempt.ExitCode === 0 && attempt.Reason !== "Interrupted" && !hasFailedItsRun;
}

/** Everything that the run did from one time to another, or -1 if it still does. Later entries cover earlier ones. */
function intervalsOf(run) {
  const rank = (wait) => Object.keys(WAITS).indexOf(wait.Kind);
  const intervals = [{ name: "In the queue", tone: "waiting", from: run.InQueueTimestamp, to: -1 }];
  for (const wait of run.Waits.toSorted((one, other) => rank(one) - rank(other))) {
    const tone = ["Cap", "Ahead", "Pool", "Key"].includes(wait.Kind) ? "waiting" : "waiting medium";
    intervals.push({
      name: WAITS[wait.Kind] ?? wait.Kind,
      tone,
      from: wait.Since,
      to: wait.Until,
      detail: wait.Detail,
      ids: wait.Ids,
    });
  }
  if (run.StartTimestamp < 0) return intervals;
  if (run.Progress)
    return [...intervals, { name: "Running its items", tone: "busy", from: run.StartTimestamp, to: -1 }];
  intervals.push({ name: "Starting", tone: "neutral", from: run.StartTimestamp, to: -1 });
  const stop = run.Events.find((event) => event.Type === "RunStopping");
  for (const attempt of run.AttemptList.filter((each) => each.FinishTimestamp >= 0)) {
    const wantsNoOther = attempt.ExitCode === 0 || attempt.Number > run.Definition?.BackoffLimit;
    const isLast = attempt === run.AttemptList.at(-1) && (wantsNoOther || (hasEnded(run) && !stop));
    intervals.push({
      name: isLast ? "Finishing" : "Waiting to restart",
      tone: "neutral medium",
      from: attempt.FinishTimestamp,
      to: -1,
    });
  }
  run.Events.forEach((event, index) => {
    if (event.Type !== "ImageNotPulled") return;
    const end = run.Events.slice(index).find(({ Type }) => Type === "ImageWaitEnded" || Type === "AttemptStarted");
    intervals.push({
      name: "Pulling the image",
      tone: "busy medium",
      from: event.At,
      to: end?.At ?? -1,
      detail: event.Detail,
    });
  });
  if (stop) intervals.push({ name: "Stopping", tone: "neutral medium", from: stop.At, to: -1 });
  for (const attempt of run.AttemptList) {
    const isOver = attempt.FinishTimestamp >= 0;
    const reason = attemptReasonText(attempt.Reason);
    const began = attempt.StartTimestamp < 0 ? attempt.FinishTimestamp : attempt.StartTimestamp;
    const from = Math.max(run.StartTimestamp, began);
    // The time from the stop to the attempt's end is shown as "Stopping".
    const wasStopped = stop && (!isOver || attempt.FinishTimestamp > stop.At);
    intervals.push({
      name: `Attempt ${attempt.Number}`,
      tone: !isOver ? (hasEnded(run) ? "neutral" : "busy") : hasSucceeded(run, attempt) ? "good" : "bad",
      from,
      to: wasStopped ? Math.max(from, stop.At) : attempt.FinishTimestamp,
      detail: joined([attempt.ExitCode != null && `Exit code ${attempt.ExitCode}`, reason], ", ").join(""),
      isAttempt: true,
    });
  }
  return intervals;
}

/** The consecutive parts of a range. An attempt is among them even if it took no measurable time. */
function phasesOf(run, range) {
  const clamp = (ms) => (ms < 0 ? range.to : Math.min(range.to, Math.max(range.from, ms)));
  const intervals = intervalsOf(run).map((each) => ({ ...each, from: clamp(each.from), to: clamp(each.to) }));
  const cuts = [...new Set(intervals.flatMap(({ from, to }) => [from, to]))].sort((one, other) => one - other);
  const phases = [];
  cuts.forEach((from, index) => {
    const to = cuts[index + 1];
    phases.push(...intervals.filter((each) => each.isAttempt && each.from === from && each.to <= from));
    const interval = intervals.findLast((each) => each.from <= from && each.to >= to);
    if (!interval) return;
    if (phases.at(-1)?.interval === interval) phases.at(-1).to = to;
    else phases.push({ ...interval, interval, from, to });
  });
  return phases;
}

/** A line across the bar, if the deadline lies on it. Its label is on the side that has more room. */
function deadlineMark(range, at) {
  if (!(at >= range.from && at <= range.to)) return null;
  const position = positionIn(range, at);
  const x = percentage(position);
  const side = position < 50 ? { dx: 5 } : { dx: -5, "text-anchor": "end" };
  return [
    svg("line", { class: "marker", x1: x, x2: x, y1: -LABEL_HEIGHT, y2: HEIGHT + 3 }),
    svg("text", { x, y: -5, ...side }, `Deadline ${shortTime(at)}`),
  ];
}

export function phasesChart(run) {
  const end = run.FinishTimestamp >= 0 ? run.FinishTimestamp : Math.max(now(), ...run.Events.map((event) => event.At));
  const range = { from: run.InQueueTimestamp, to: Math.max(end, run.InQueueTimestamp + 1) };
  const phases = phasesOf(run, range);
  const took = ({ from, to }) => (to === range.to && !hasEnded(run) ? elapsed : duration)(Math.max(0, to - from));
  const bars = phases.map((phase) =>
    svg("rect", {
      class: `mark run ${phase.tone}`,
      ...span(range, phase.from, phase.to),
      height: HEIGHT,
      rx: 3,
      "data-tip": `${phase.name}: ${took(phase)}`,
    }),
  );
  const rows = phases.map((phase) =>
    h(
      "li",
      null,
      h("span", null, h("span", { class: `swatch ${phase.tone}` }), phase.name),
      h("strong", null, took(phase)),
      h("span", { class: "quiet" }, time(phase.from)),
      h(
        "span",
        { class: "quiet" },
        joined([withLocalTimes(phase.detail), ...(phase.ids ?? []).slice(0, MAX_LINKS).map((id) => runLink(null, id))]),
      ),
    ),
  );
  const deadline = deadlineMark(range, run.DoneByTimestamp);
  return h(
    "div",
    { class: deadline ? "phases with-deadline" : "phases" },
    svg("svg", { width: "100%", height: HEIGHT, "aria-hidden": "true" }, bars, deadline),
    h("ol", null, rows),
  );
}
