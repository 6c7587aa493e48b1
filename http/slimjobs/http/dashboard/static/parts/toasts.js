// Short messages about the result of an action.

import { ApiError, isDisconnection } from "../lib/api.js";
import { h } from "../lib/dom.js";
import { keepingFocus } from "../lib/focus.js";
import { doubtCaller, refresh, signals } from "../lib/service.js";
import { button, icon, wholeWords } from "./widgets.js";

const SHOWN_MS = 8000;
const MAX_SHOWN = 3;

/** Shows a message. One about an error stays until it is dismissed. */
export function toast(content, tone = "good", stays = tone === "bad") {
  const list = document.getElementById("toasts");
  const remove = () => keepingFocus(() => item.remove());
  const dismiss = button("×", remove, { kind: "plain", label: "Dismiss" });
  const text = h("p", null, typeof content === "string" ? wholeWords(content) : content);
  const item = h("div", { class: "toast" }, h("span", { class: tone }, icon(tone)), text, dismiss);
  list.append(item);
  if (list.children.length > MAX_SHOWN) list.firstChild.remove();
  if (!stays) setTimeout(remove, SHOWN_MS);
  return item;
}

/** Shows the error of an action. One that only reports a lost connection ends with that. */
export function toastError(error) {
  toast(error.message, "bad").toggleAttribute("data-disconnection", isDisconnection(error));
}

signals.addEventListener("reconnected", () =>
  keepingFocus(() => document.querySelectorAll(".toast[data-disconnection]").forEach((item) => item.remove())),
);

/** Shows the `Warnings` of a response, if it has any. They stay until they are dismissed. */
export function warn(warnings) {
  if (warnings?.length) toast(`Warning: ${warnings.join("; ")}`, "waiting", true);
}

const running = new Set();

/** Runs an action unless one with this name is under way, and shows the message that it returns, or its error. */
export async function perform(name, action) {
  if (running.has(name)) return;
  running.add(name);
  try {
    const message = await action();
    if (message) toast(message);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (error.isRefusal) doubtCaller();
    toastError(error);
  } finally {
    running.delete(name);
    refresh();
  }
}
