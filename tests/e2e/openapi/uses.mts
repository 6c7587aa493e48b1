// Uses of the generated types, which are only compiled. tsc fails if a line that expects an error has none.
import type { components, webhooks } from "./slimjobs.js";

type Schemas = components["schemas"];
type Notification = webhooks[keyof webhooks]["post"]["requestBody"]["content"]["application/json"];

export const trigger: Schemas["TriggerAsked"] = {
  Parameters: { CUSTOMER: "acme", DAYS: 7 },
  Environments: [{ name: "TONE", value: "warm" }],
  Resources: { Limits: { cpu: "1" } },
  Items: [{ Args: ["1.jpg"] }],
  Priority: null,
};
export const schedule: Schemas["ScheduleAsked"] = { Schedule: "@daily" };
export const pause: Schemas["QueuePauseRequest"] = {};
// @ts-expect-error: Schedule is required
export const withoutTimes: Schemas["ScheduleAsked"] = { Paused: true };
// @ts-expect-error: the key is Args
export const misspelt: Schemas["TriggerAsked"] = { Arguments: [] };

export function absentKeys(made: Schemas["Made"], subscription: Schemas["Subscription"]): void {
  if (made.Warnings !== undefined) made.Warnings.join();
  // @ts-expect-error: Warnings is absent, and not null
  if (made.Warnings !== null) made.Warnings.join();
  // @ts-expect-error: a 0 is left out
  subscription.OutputLines.toFixed();
}

export function nullKeys(status: Schemas["WorkStatus"], definition: Schemas["Definition"]): void {
  if (status.Percent !== null) status.Percent.toFixed();
  if (definition.Pool !== null) definition.Pool.trim();
  // @ts-expect-error: Result is null, and not absent
  if (status.Result !== undefined) status.Result.trim();
}

export const objectWithAnyKeys: Schemas["HistoryRunDetail"]["LogEvents"] = [{ Type: "RunEnqueued" }];

export function subject({ type, data }: Notification): string {
  switch (type) {
    case "run.succeeded":
    case "run.failed":
    case "run.cancelled":
      return data.FirstId ?? data.Id;
    case "job.overdue":
      return data.Job;
    case "schedule.skipped":
      return data.Schedule;
    case "service.faults":
      return data.Began.map((fault) => fault.Key).join();
    case "webhook.test":
      return data.Webhook;
  }
}
