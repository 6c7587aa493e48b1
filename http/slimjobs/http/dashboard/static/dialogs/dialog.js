// Modal forms. The service checks the values; its errors are shown at the fields that their JSON pointers name.

import { ApiError } from "../lib/api.js";
import { h, render } from "../lib/dom.js";
import { doubtCaller, refresh } from "../lib/service.js";
import { toast } from "../parts/toasts.js";
import { button, buttons, wholeWords } from "../parts/widgets.js";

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
 * Opens a form. `submit` gets the values by name, and returns a message for a toast or throws ApiError.
 *
 * @param {object} options
 * @param {string} options.title
 * @param {string} [options.action] the text of the button that submits. Without one, the dialog only informs
 * @param {(values: Record<string, string>) => Promise<unknown>} [options.submit]
 * @param {boolean} [options.isDestructive] then the focus starts on the button that closes the form
 * @param {{text: string, run: Function}} [options.secondary] another button; it works like `submit`, but the form stays
 */
export function openDialog({ title, action, submit, isDestructive, secondary }, ...content) {
  const previous = document.querySelector("dialog");
  if (previous?.open) return null;
  previous?.remove(); // its `close` event comes only with the next frame
  const attempt = async (run) => {
    if (form.ariaBusy) return false;
    form.ariaBusy = "true";
    try {
      const unreadable = controlsOf(form).find(ownError);
      if (unreadable) throw fieldError(unreadable.name, ownError(unreadable));
      const message = await run(Object.fromEntries(new FormData(form)));
      showError(form, null);
      if (message) toast(message);
      return true;
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.status === 401 || error.status === 403) doubtCaller();
      if (dialog.open) showError(form, error);
      else toast(error.message, "bad");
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
    h("div", { class: "dialog-body" }, content),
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
  document.body.append(dialog);
  dialog.showModal();
  if (isDestructive) close.focus();
  // The browser focuses the first element that it can, and Enter on a link would open it instead of submitting.
  else form.querySelector("input, select, textarea, summary, button").focus();
  return form;
}
