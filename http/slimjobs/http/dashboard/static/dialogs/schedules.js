// Adding, pausing, running and removing schedules.

import { ApiError, bodyOf, create, request, send } from "../lib/api.js";
import { describeSchedule } from "../lib/cron.js";
import { h, render } from "../lib/dom.js";
import { ZONE, fullTime, relative } from "../lib/format.js";
import { may, mayUse } from "../lib/service.js";
import { currentUrl, jobUrl, navigate, scheduleUrl } from "../lib/urls.js";
import { perform, warn } from "../parts/toasts.js";
import { button, quiet, runLink, scheduleLink, select } from "../parts/widgets.js";
import { field, fieldRow, input, markField, openDialog } from "./dialog.js";
import { numberOrText, overrideFields, overridesOf } from "./overrides.js";

const TYPING_PAUSE_MS = 250;
const POLICIES = [
  ["Allow", "Start another run"],
  ["Forbid", "Skip the new run"],
  ["Replace", "Replace that run"],
];

/** The next instants of a schedule, as the service computes them. */
export async function nextInstants({ Schedule: schedule, TimeZone: timeZone, NotBefore, NotAfter }, count) {
  const query = { schedule, timeZone, notBefore: NotBefore, notAfter: NotAfter, count };
  return (await bodyOf(await request("GET", "schedule-preview", { query }))).Instants;
}

export const instantList = (instants) =>
  h(
    "ol",
    { class: "instants" },
    instants.map((at) => h("li", { key: at }, h("span", null, fullTime(at)), quiet(relative(at)))),
  );

export function openAddSchedule(job, definition) {
  const preview = h("div", { class: "preview", role: "status" });
  const showHint = () => render(preview, quiet("Its next runs appear here, in your time."));
  let timer;
  const showPreview = async () => {
    const [own, errors] = [timer, {}];
    try {
      const times = Object.fromEntries(timeControls.map((control) => [control.name, control.value.trim()]));
      const instants = times.Schedule && (await nextInstants(times, 5));
      if (own !== timer) return;
      const words = () => h("strong", null, describeSchedule(times));
      if (instants) render(preview, instants.length ? [words(), instantList(instants)] : "It would never fire.");
      else showHint();
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (own !== timer) return;
      for (const { pointer, detail } of error.errors) errors[pointer] = detail;
      if (timeControls.some((control) => errors[`/${control.name}`])) showHint();
      else render(preview, quiet(error.message));
    }
    for (const control of timeControls) markField(control, errors[`/${control.name}`] ?? "");
  };
  const on = {
    input() {
      clearTimeout(timer);
      timer = setTimeout(showPreview, TYPING_PAUSE_MS);
    },
  };
  const expression = input("Schedule", { class: "mono", placeholder: "30 6 * * MON-FRI", on });
  const zone = input("TimeZone", { value: ZONE, list: "zones", placeholder: "The service's default", on });
  const firstDay = input("NotBefore", { type: "date", on });
  const lastDay = input("NotAfter", { type: "date", on });
  const timeControls = [expression, zone, firstDay, lastDay];
  const submit = async ({ StartingDeadlineSeconds: deadline, NotBefore: start, ...values }) => {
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
      "Starting deadline",
      input("StartingDeadlineSeconds", { inputmode: "numeric" }),
      "Seconds that a run may be triggered late.",
    ),
  );
  showHint();
  openDialog(
    { title: `Add a schedule to ${job}`, action: "Add schedule", submit },
    fieldRow(field("Schedule", expression, "Minute, hour, day, month, weekday; or @daily."), field("Time zone", zone)),
    fieldRow(field("First day", firstDay, "Optional."), field("Last day", lastDay, "Optional. It is included.")),
    h(
      "datalist",
      { id: "zones" },
      [...new Set(["UTC", ...Intl.supportedValuesOf("timeZone")])].map((value) => h("option", { value })),
    ),
    preview,
    overrideFields(definition, { more }),
  );
}

/** Triggers a run of a schedule: for now, or to make up for an instant at which it started none. */
export const runSchedule = ({ Name: job, Id: id }, instant) =>
  perform(`run ${id} ${instant}`, async () => {
    const { Id, Warnings, remark } = await create(`job-schedules/${job}/${id}/run`, { query: { for: instant } });
    warn(Warnings);
    return [remark, `Triggered ${job}: `, runLink(job, Id)];
  });

/** The buttons for one schedule. Only its source can remove a declared one, and only internal callers can pause it. */
export function scheduleButtons(schedule, kind) {
  const { Name: job, Id: id, Schedule: expression, Paused: isPaused, Source: source } = schedule;
  if (!mayUse("operate")) return [];
  const path = `job-schedules/${job}/${id}`;
  const subject = schedule.Alias ? `${job}/${schedule.Alias}` : job;
  const runNow = () => runSchedule({ Name: job, Id: id });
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
    );
  const named = (text, click, key) =>
    button(text, click, { kind, key, label: `${text}: schedule ${expression} of ${subject}` });
  return [
    named("Run now", runNow),
    (source === "Api" || may("operate")) && named(isPaused ? "Resume" : "Pause", toggle, "toggle"),
    source === "Api" && named("Remove", remove),
  ];
}
