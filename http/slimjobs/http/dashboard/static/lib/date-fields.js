// Refuses years that nobody means, in every field for a day or a time.
//
// Chromium takes up to six digits for the year. `new Date("20277-01-01T10:00")` is invalid, and JSON writes that as
// null, so a delayed run would start at once. With the attribute `max`, the fifth digit would become the hour instead.

import { now } from "./format.js";

const DATE_TYPES = ["date", "datetime-local"];
const FIRST_YEAR = 1970;
const LAST_YEAR = 9999;

/**
 * A field with `data-ahead` takes no day that has ended in every time zone.
 *
 * @param {HTMLInputElement} field
 */
function errorOf(field) {
  const year = parseInt(field.value);
  if (year < FIRST_YEAR || year > LAST_YEAR) return `The year must be from ${FIRST_YEAR} to ${LAST_YEAR}, not ${year}.`;
  const hasPassed = "ahead" in field.dataset && Date.parse(`${field.value}T24:00-12:00`) < now();
  return hasPassed ? "This day has passed." : "";
}

/** Filters show the browser's message for an invalid field, and dialogs show it below the field. */
export function checkDateFields() {
  document.addEventListener(
    "input",
    ({ target: field }) => {
      if (!(field instanceof HTMLInputElement) || !DATE_TYPES.includes(field.type)) return;
      field.setCustomValidity(errorOf(field));
    },
    { capture: true },
  );
}
