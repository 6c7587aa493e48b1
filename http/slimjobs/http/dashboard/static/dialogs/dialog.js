// Modal forms. The service checks the values; its errors are shown at the fields that their JSON pointers name.
//
// A form sends the version of what it has shown. If the service refuses that, the form says what is new and asks again.

import { ApiError, cannotCheck, hasChanged, isOutcomeUnknown } from "../lib/api.js";
import { h, render } from "../lib/dom.js";
import { doubtCaller, refresh } from "../lib/service.js";
import { perform, toast, toastError } from "../parts/toasts.js";
import { button, buttons, notice, wholeWords, withLocalTimes } from "../parts/widgets.js";

const MAX_ERRORS_SHOWN = 10;

/** An error in a field, found before any request. */
export const fieldError = (name, detail) => new ApiError(400, detail, [{ pointer: `/${name}`, detail }]);

/** A labelled control. The control's `name` is the JSON pointer of its value, without the first slash. */
export function field(label, control, hint) {
  const id = (control.id = `field-${control.name.replaceAll(/\W/g, "-")}`);
  control.setAttribute("aria-describedby", `${id}-error ${id}-hint`);
  return h(
    "div",
    { class: "field" },
    h("label", { for: id }, label),
    control,
    h("p", { class: "error", id: `${id}-error` }),
    h("p", { class: "hint", id: `${id}-hint` }, hint),
  );
}

export const fieldRow = (...fields) => fields.some(Boolean) && h("div", { class: "field-row" }, fields);

export const input = (name, attributes) =>
  h("input", { name, type: "text", autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });

const controlsOf = (form) => [...form.elements].filter((control) => control.name);

/** What is wrong with a control's value before the service has seen it; empty if nothing is. */
export const ownError = ({ validity, validationMessage }) =>
  validity.badInput ? "This is incomplete." : validity.customError ? validationMessage : "";

/** Shows the message at a control, or clears it. */
export function markField(control, message) {
  if (message) control.setAttribute("aria-invalid", "true");
  else control.removeAttribute("aria-invalid");
  document.getElementById(`${control.id}-error`)?.replaceChildren(message);
}

function errorText({ pointer, detail }) {
  const [, item] = pointer.match(/^\/Items\/(\d+)/) ?? [];
  return item ? `Item ${Number(item) + 1}: ${detail}` : detail;
}

/** Shows each part of an error at its field and the rest below the form, or clears them all. */
function showError(form, error) {
  const controls = controlsOf(form);
  const controlOf = ({ pointer }) =>
    controls.find(({ name }) => `${pointer}/`.toLowerCase().startsWith(`/${name.toLowerCase()}/`));
  const errors = error?.errors.length ? error.errors : error ? [{ pointer: "", detail: error.message }] : [];
  const textAt = (control) =>
    errors
      .filter((each) => controlOf(each) === control)
      .slice(0, MAX_ERRORS_SHOWN)
      .map(errorText)
      .join("\n");
  for (const control of controls) markField(control, textAt(control));
  render(form.querySelector(".form-error"), wholeWords(textAt(undefined)));
  const invalid = form.querySelectorAll("[aria-invalid]");
  for (const control of invalid) control.closest("details")?.setAttribute("open", "");
  invalid[0]?.focus();
}

/**
 * @typedef {object} Shown what the viewer has seen of the thing that a form acts on
 * @property {string} [version] an older node gives none
 * @property {unknown} [news] why the form asks again
 * @property {boolean} [isUnchecked] the viewer has been told that the request has no condition
 * @property {boolean} [mayHaveActed] the outcome of an earlier try is unknown
 * @property {() => Promise<{version?: string, text: unknown, isOwn?: boolean}>} [reread] the thing as it is now, if
 *   the refusal does not say enough. `isOwn`: only an earlier try of this form has changed it
 * @property {(news: unknown, values: Record<string, string>) => unknown} [reopen] asks again in a new form
 *
 * @typedef {{ifVersion?: string}} Condition the query parameters of a conditional request
 */

const UNCHECKED =
  "Until all nodes are upgraded, the service cannot check whether this has changed since you saw it. " +
  "Nothing was done yet. Confirm to go on without the check.";

/**
 * Calls `act` with the condition. Returns its `message`, or null if the viewer must be asked again about `shown.news`.
 *
 * @param {Shown} shown
 * @param {(condition: Condition) => Promise<unknown>} act
 */
async function ifUnchanged(shown, act) {
  const askUnchecked = () => {
    Object.assign(shown, { version: undefined, isUnchecked: true, news: UNCHECKED });
    return null;
  };
  if (!shown.version && !shown.isUnchecked) return askUnchecked();
  try {
    return { message: await act({ ifVersion: shown.version }) };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    shown.mayHaveActed ||= isOutcomeUnknown(error);
    if (shown.version && cannotCheck(error)) return askUnchecked();
    if (!hasChanged(error)) throw error;
    const now = (await shown.reread?.()) ?? { version: error.problem.Version, text: withLocalTimes(error.message) };
    const isOwn = now.isOwn && now.version !== shown.version;
    shown.version = now.version;
    if (isOwn) return ifUnchanged(shown, act);
    const cause = shown.mayHaveActed ? ", perhaps by your earlier try" : "";
    shown.news = [h("strong", null, `This has changed since you saw it${cause}. `), !shown.reopen && now.text];
    return null;
  }
}

/**
 * For a button without a form: acts at once, and opens a form only if the viewer must be asked.
 *
 * @param {string} name as for `perform`
 * @param {{title: string, action: string, shown: Shown, submit: Function}} options as for `openDialog`
 */
export const performOrAsk = (name, options) =>
  perform(name, async () => {
    const done = await ifUnchanged(options.shown, (condition) => options.submit({}, condition));
    if (done) return done.message;
    if (openDialog({ ...options, isDestructive: true })) return null;
    throw new ApiError(412, `${options.action}: nothing was done. Close the open form, and try again.`);
  });

/**
 * Opens a form. `submit` gets the values by name, and returns a message for a toast or throws ApiError.
 *
 * @param {object} options
 * @param {string} options.title
 * @param {string} [options.action] the text of the button that submits. Without one, the dialog only informs
 * @param {(values: Record<string, string>, condition: Condition) => Promise<unknown>} [options.submit]
 * @param {Shown} [options.shown] with it, `submit` gets a condition, which it must send
 * @param {boolean} [options.isDestructive] then the focus starts on the button that closes the form
 * @param {{text: string, run: Function}} [options.secondary] another button; it works like `submit`, but the form stays
 */
export function openDialog({ title, action, submit, isDestructive, secondary, shown }, ...content) {
  const previous = document.querySelector("dialog");
  if (previous?.open) return null;
  previous?.remove(); // its `close` event comes only with the next frame
  const news = h("div", { class: "contents", "aria-live": "polite" });
  const showNews = () => render(news, shown?.news && notice("news", "waiting", shown.news));
  const askAgain = (values) => {
    if (!dialog.open) toast(["Nothing was done. ", shown.news], "waiting", true);
    else if (shown.reopen && !shown.isUnchecked) {
      dialog.close();
      shown.reopen(shown.news, values);
    } else {
      showNews();
      news.scrollIntoView({ block: "nearest" });
      close.focus(); // a second Enter must not confirm what the viewer has not read
    }
  };
  const attempt = async (run) => {
    if (form.ariaBusy) return false;
    form.ariaBusy = "true";
    try {
      const unreadable = controlsOf(form).find(ownError);
      if (unreadable) throw fieldError(unreadable.name, ownError(unreadable));
      const values = Object.fromEntries(new FormData(form));
      const act = (condition) => run(values, condition);
      const done = shown && run === submit ? await ifUnchanged(shown, act) : { message: await act({}) };
      showError(form, null);
      if (!done) askAgain(values);
      else if (done.message) toast(done.message);
      return Boolean(done);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.status === 401 || error.status === 403) doubtCaller();
      if (dialog.open) showError(form, error);
      else toastError(error);
      return false;
    } finally {
      form.ariaBusy = null;
    }
  };
  const onSubmit = async () => {
    if (await attempt(submit)) dialog.close();
    refresh();
  };
  const close = button("Close", () => dialog.close());
  const form = h(
    "form",
    { novalidate: true, on: { submit: onSubmit } },
    h("h2", { id: "dialog-title" }, title),
    h("div", { class: "dialog-body" }, shown && news, content),
    h("p", { class: "form-error", role: "alert" }),
    buttons(
      close,
      secondary && button(secondary.text, () => attempt(secondary.run)),
      action && h("button", { class: isDestructive ? "destructive" : "primary" }, action),
    ),
  );
  const dialog = h("dialog", { "aria-labelledby": "dialog-title" }, form);
  dialog.addEventListener("close", () => {
    dialog.remove();
    // The browser returns the focus to the button that opened the form, unless an update has removed that.
    if (document.activeElement === document.body) document.querySelector("main h1")?.focus({ preventScroll: true });
  });
  showNews();
  document.body.append(dialog);
  dialog.showModal();
  if (isDestructive || shown?.news) close.focus();
  // The browser focuses the first element that it can, and Enter on a link would open it instead of submitting.
  else form.querySelector("input, select, textarea, summary, button").focus();
  return form;
}
