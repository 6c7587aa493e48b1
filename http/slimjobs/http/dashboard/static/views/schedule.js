// `#/NAME/schedules/ID`: one schedule with its next instants, its ledger and its changes.

import { DUE_TIMES_SHOWN, dueTimesLegend, dueTimesStrip } from "../charts/due-times.js";
import { scheduleButtons } from "../dialogs/schedules.js";
import { getJson } from "../lib/api.js";
import { describeSchedule } from "../lib/cron.js";
import { h } from "../lib/dom.js";
import { SECOND, duration } from "../lib/format.js";
import { Source } from "../lib/source.js";
import { runsUrl } from "../lib/urls.js";
import { changesCard, changesSource } from "../parts/changes.js";
import { latestDueTimes } from "../parts/due-times.js";
import { missingWork } from "../parts/missing-work.js";
import { parameterValues } from "../parts/parameters.js";
import { pauseNotices } from "../parts/pools.js";
import { ledgerEnd, ledgerTable, loadInstants, nextList, scheduleBadge, sourceName } from "../parts/schedules.js";
import { card, columns, command, facts, jobLink, link, note, pageHeader, quiet } from "../parts/widgets.js";

export function scheduleView(_, job, id) {
  const source = new Source(async () => loadInstants(await getJson(`job-schedules/${job}/${id}`), 8));
  const missing = missingWork(job, id);
  const state = new Source(() => getJson("jobs/status", { job, rows: 0 }));
  const changes = changesSource({ job, schedule: id });
  const runs = (filter) => link(runsUrl(filter), "All its runs");

  function draw() {
    const { schedule, fires } = source.value;
    const dueTimes = latestDueTimes(fires, DUE_TIMES_SHOWN);
    const strip = h("div", { class: "strip-and-legend" }, dueTimesStrip(schedule, dueTimes), dueTimesLegend(dueTimes));
    const pauses = state.value ? pauseNotices(state.value) : [];
    const settings = facts([
      ["Alias", schedule.Alias && h("code", null, schedule.Alias)],
      ["Cron", h("code", null, schedule.Schedule)],
      ["Time zone", schedule.TimeZone],
      ["Not before", schedule.NotBefore],
      ["Not after", schedule.NotAfter],
      ["Arguments", command(schedule.Args, 4000)],
      ["Parameters", parameterValues(schedule.Parameters)],
      ["Image", schedule.Image],
      ["Variables", schedule.Environments?.map((each) => each.name).join(", ")],
      ["Priority", schedule.Priority],
      ["Concurrency", schedule.ConcurrencyPolicy],
      ["Allowed lateness", duration(schedule.StartingDeadlineSeconds * SECOND)],
      ["Source", sourceName(schedule)],
      ["Owner", schedule.Owner],
      ["Id", h("code", null, schedule.Id)],
    ]);
    return [
      pageHeader(
        [jobLink(job), quiet(" / "), schedule.Alias && `${schedule.Alias}: `, describeSchedule(schedule)],
        scheduleBadge(schedule),
        scheduleButtons(schedule),
      ),
      pauses,
      missing.draw(schedule),
      columns(card("Settings", null, settings), card("Next runs", null, nextList(source.value, pauses.length > 0))),
      card(
        "Past runs",
        runs({ schedule: schedule.Id }),
        fires.length > 0 && strip,
        ledgerTable(source.value),
        ledgerEnd(source.value),
      ),
      changesCard(changes, { job, schedule: id }),
    ];
  }

  return {
    title: `Schedule of ${job}`,
    section: "Schedules",
    required: [source],
    awaited: [missing.source, state],
    optional: [changes],
    draw,
    drawMissing: () => [note(runs({ job, schedule: id })), changesCard(changes, { job, schedule: id })],
  };
}
