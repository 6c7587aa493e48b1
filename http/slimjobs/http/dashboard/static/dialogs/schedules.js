// Adding, pausing, running and removing schedules.

import { create, send } from "../lib/api.js";
import { describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { ZONE } from "../lib/format.js";
import { isExternal, may } from "../lib/service.js";
import { currentUrl, jobUrl, navigate, scheduleUrl } from "../lib/urls.js";
import { inputOf } from "../parts/parameters.js";
import { perform, warn } from "../parts/toasts.js";
import { button, runLink, scheduleLink, select } from "../parts/widgets.js";
import { field, fieldRow, input, openDialog } from "./dialog.js";
import { openEditSchedule, subjectOf } from "./edit-schedule.js";
import { numberOrText, overrideFields, overridesOf } from "./overrides.js";
import { timesFields } from "./schedule-times.js";

const POLICIES = [
  ["Allow", "Start another run"],
  ["Forbid", "Start no new run"],
  ["Replace", "Replace that run"],
];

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
  const change = (_, { value }) => {
    const previous = shownFields;
    shownFields = inputFields(jobs.find((job) => job.Name === value));
    previous.replaceWith(shownFields);
  };
  const names = jobs.map(({ Name }) => [Name, Name]);
  openDialog(
    { title: jobs.length > 1 ? "Add a schedule" : `Add a schedule to ${first.Name}`, action: "Add schedule", submit },
    jobs.length > 1 && field("Job", select({ name: "Job", on: { change } }, names, first.Name)),
    timesFields({ Schedule: "", TimeZone: ZONE }),
    shownFields,
  );
}

/** Triggers a run of a schedule: for now, or to make up for an instant at which it started none. */
async function triggerRun({ Name: job, Id: id }, instant) {
  const { Id, Warnings, remark } = await create(`job-schedules/${job}/${id}/run`, { query: { for: instant } });
  warn(Warnings);
  return [remark, `Triggered ${job}: `, runLink(job, Id)];
}

export const runSchedule = (schedule, instant) =>
  perform(`run ${schedule.Id} ${instant}`, () => triggerRun(schedule, instant));

function openRunNow(schedule) {
  const ownInput = inputOf(schedule, 300);
  openDialog(
    { title: `Run ${subjectOf(schedule)} now?`, action: "Run now", submit: () => triggerRun(schedule) },
    h("p", null, "This starts an extra run", ownInput && [" with ", ownInput], ". It belongs to no scheduled time."),
    h("p", null, "If it succeeds, earlier missing times count as done, unless the job has CatchUpSeconds."),
    h("p", null, `The schedule stays as it is: ${describeSchedule(schedule)}.`),
  );
}

/** The buttons for one schedule. Only its source can remove a declared one. External callers act only on their own. */
export function scheduleButtons(schedule, kind) {
  const { Name: job, Id: id, Schedule: expression, Paused: isPaused, Source: source } = schedule;
  if (!(isExternal() ? schedule.Owner === "(external)" : may("operate"))) return [];
  const path = `job-schedules/${job}/${id}`;
  const subject = subjectOf(schedule);
  const edit = () => openEditSchedule(schedule, (instant) => runSchedule(schedule, instant));
  const toggle = () =>
    perform(path, async () => {
      await send("POST", `${path}/${isPaused ? "resume" : "pause"}`);
      return isPaused ? "The schedule fires again." : "The schedule is paused.";
    });
  const submit = async () => {
    await send("DELETE", path);
    const isOnItsPage = [id, schedule.Alias].some((name) => name && `#${currentUrl().path}` === scheduleUrl(job, name));
    if (isOnItsPage) navigate(jobUrl(job));
    return "The schedule is removed.";
  };
  const remove = () =>
    openDialog(
      { title: "Remove this schedule?", action: "Remove schedule", submit, isDestructive: true },
      h("p", null, `${subject}: ${describeSchedule(schedule)}. Its past runs stay in the history.`),
      h("p", null, "Any times that it is missing are given up."),
    );
  const named = (text, click, key) =>
    button(text, click, { kind, key, label: `${text}: schedule ${expression} of ${subject}` });
  return [
    named("Run now", () => openRunNow(schedule)),
    may("operate") && named("Edit", edit),
    named(isPaused ? "Resume" : "Pause", toggle, "toggle"),
    source === "Api" && named("Remove", remove),
  ];
}
