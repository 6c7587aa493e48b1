// Adding, pausing, running and removing schedules.

import { create, getJson, send } from "../lib/api.js";
import { describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { ZONE } from "../lib/format.js";
import { isExternal, may } from "../lib/service.js";
import { currentUrl, jobUrl, navigate, rememberUrl, scheduleUrl } from "../lib/urls.js";
import { perform, toast, warn } from "../parts/toasts.js";
import { button, scheduleLink, select } from "../parts/widgets.js";
import { field, fieldRow, input, openDialog, performOrAsk } from "./dialog.js";
import { openEditSchedule, shownSchedule, subjectOf, withInput } from "./edit-schedule.js";
import { makeUp, triggerSchedule } from "./make-up.js";
import { numberOrText, overrideFields, overridesOf } from "./overrides.js";
import { cancelBox, cancelQueued, describeQueued, queuedRuns, reportStop } from "./queued-runs.js";
import { timesFields } from "./schedule-times.js";

const POLICIES = [
  ["Allow", "Start another run"],
  ["Forbid", "Start no new run"],
  ["Replace", "Replace that run"],
];

/** Gives a field what the viewer had entered for another job, unless this job does not offer that choice. */
function refill(control, value) {
  if (!value || (control.options && ![...control.options].some((option) => option.value === value))) return;
  control.value = value;
  control.dispatchEvent(new Event("input", { bubbles: true }));
}

/** Each of the `jobs` has a `Name` and a `Definition`. If there are several, the form lets the viewer choose. */
export function openAddSchedule(jobs) {
  const [first] = jobs;
  const submit = async ({ Job: job = first.Name, StartingDeadlineSeconds: deadline, NotBefore: start, ...values }) => {
    const body = { ...overridesOf(values), Schedule: values.Schedule.trim() };
    if (start) body.NotBefore = start; // `overridesOf` would read it as a trigger's time
    if (deadline.trim()) body.StartingDeadlineSeconds = numberOrText(deadline);
    const { Id, Warnings, remark } = await create(`job-schedules/${job}`, { body });
    warn(Warnings);
    return [remark, "Added the schedule ", scheduleLink(job, Id, describeSchedule(body))];
  };
  const more = fieldRow(
    field("If an earlier run is unfinished", select({ name: "ConcurrencyPolicy" }, POLICIES, "Allow")),
    field(
      "Allowed lateness",
      input("StartingDeadlineSeconds", { inputmode: "numeric" }),
      "Seconds that a run may be triggered late. A job's CatchUpSeconds may allow more.",
    ),
  );
  const inputFields = ({ Definition }) => h("div", { class: "contents" }, overrideFields(Definition, { more }));
  let shownFields = inputFields(first);
  const typed = new Map();
  const change = (_, { value }) => {
    const previous = shownFields;
    for (const control of previous.querySelectorAll("[name]")) typed.set(control.name, control.value);
    shownFields = inputFields(jobs.find((job) => job.Name === value));
    if (previous.querySelector("details").open) shownFields.querySelector("details").open = true;
    previous.replaceWith(shownFields);
    for (const control of shownFields.querySelectorAll("[name]")) refill(control, typed.get(control.name));
  };
  const names = jobs.map(({ Name }) => [Name, Name]);
  openDialog(
    { title: jobs.length > 1 ? "Add a schedule" : `Add a schedule to ${first.Name}`, action: "Add schedule", submit },
    jobs.length > 1 && field("Job", select({ name: "Job", on: { change } }, names, first.Name)),
    timesFields({ Schedule: "", TimeZone: ZONE }),
    shownFields,
  );
}

const pathOf = ({ Name: job, Id: id }) => `job-schedules/${job}/${id}`;

function pauseSchedule(schedule) {
  const submit = async (_, query) => {
    await send("POST", `${pathOf(schedule)}/pause`, { query });
    await reportStop(schedule, "The schedule is paused.");
  };
  const options = { title: "Pause this schedule?", action: "Pause", submit, shown: shownSchedule(schedule) };
  return performOrAsk(pathOf(schedule), options);
}

/** Resuming succeeds also for a schedule that will start nothing, so this reads what has become of it. */
export function resumeSchedule(schedule) {
  const submit = async (_, query) => {
    await send("POST", `${pathOf(schedule)}/resume`, { query });
    const resumed = await getJson(pathOf(schedule)).catch(() => ({}));
    const obstacle = resumed.Ended ? "has ended." : resumed.CannotRun && `cannot run: ${resumed.CannotRun}`;
    if (!obstacle) return "The schedule is resumed.";
    toast(`The schedule is resumed, but it ${obstacle}`, "waiting", true);
  };
  const options = { title: "Resume this schedule?", action: "Resume", submit, shown: shownSchedule(schedule) };
  return performOrAsk(pathOf(schedule), options);
}

/** If the response to an earlier try was lost, the schedule is gone already. That is what the viewer wanted. */
async function removeSchedule(schedule, query) {
  try {
    await send("DELETE", pathOf(schedule), { query });
    return "The schedule is removed.";
  } catch (error) {
    if (error.problem?.type !== "urn:slimjobs:problem:unknown-schedule") throw error;
    return "The schedule was already removed.";
  }
}

const openRemoval = (schedule) =>
  perform(`remove ${schedule.Id}`, async () => {
    const { Name: job, Id: id, Alias: alias } = schedule;
    const isStillHere = rememberUrl();
    const queued = await queuedRuns(schedule);
    if (!isStillHere()) return;
    const submit = async ({ CancelQueued: cancels }, condition) => {
      const messages = [await removeSchedule(schedule, condition)];
      if (cancels) messages.push(await cancelQueued(queued));
      await reportStop(schedule, messages.join(" "));
      const isOnItsPage = [id, alias].some((name) => name && `#${currentUrl().path}` === scheduleUrl(job, name));
      if (isOnItsPage) navigate(jobUrl(job));
    };
    const shown = shownSchedule(schedule);
    openDialog(
      { title: "Remove this schedule?", action: "Remove schedule", submit, isDestructive: true, shown },
      h("p", null, `${subjectOf(schedule)}: ${describeSchedule(schedule)}`, withInput(schedule), "."),
      h("p", null, "Its past runs stay in the history. Any times that it is missing are given up."),
      h("p", null, describeQueued(schedule, queued)),
      queued?.length > 0 && cancelBox(),
    );
  });

function openRunNow(schedule) {
  openDialog(
    { title: `Run ${subjectOf(schedule)} now?`, action: "Run now", submit: () => triggerSchedule(schedule) },
    h("p", null, "This starts an extra run", withInput(schedule), ". It belongs to no scheduled time."),
    h("p", null, "If it succeeds, earlier missing times count as done, unless the job has CatchUpSeconds."),
    h("p", null, `The schedule stays as it is: ${describeSchedule(schedule)}.`),
  );
}

/** The buttons for one schedule. Only its source can remove a declared one. External callers act only on their own. */
export function scheduleButtons(schedule, kind) {
  const { Name: job, Schedule: expression, Paused: isPaused, Source: source } = schedule;
  if (!(isExternal() ? schedule.Owner === "(external)" : may("operate", job))) return [];
  const subject = subjectOf(schedule);
  const edit = () => openEditSchedule(schedule, (instant) => makeUp(schedule, instant));
  const toggle = () => (isPaused ? resumeSchedule : pauseSchedule)(schedule);
  const named = (text, click, key) =>
    button(text, click, { kind, key, label: `${text}: schedule ${expression} of ${subject}` });
  return [
    named("Run now", () => openRunNow(schedule)),
    may("operate") && named("Edit", edit),
    named(isPaused ? "Resume" : "Pause", toggle, "toggle"),
    source === "Api" && named("Remove", () => openRemoval(schedule)),
  ];
}
