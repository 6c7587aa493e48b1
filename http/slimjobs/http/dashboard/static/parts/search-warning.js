// The search of runs finds parts of texts, so `CUSTOMER=17` also finds the customer 170.

import { h } from "../lib/dom.js";
import { shorten } from "../lib/format.js";
import { urlWith } from "../lib/urls.js";
import { isAssignment } from "./pasted-filters.js";
import { notice } from "./widgets.js";

/**
 * The warning before an action on runs that a search has found. The filter by parameter is exact, and needs none.
 *
 * @param {string | undefined} text what was searched for
 */
export function searchWarning(text) {
  if (!text) return null;
  const advice = " The filter “Parameter” selects exactly one value.";
  const code = h("code", null, shorten(text, 100));
  return notice("search", "waiting", "The search also finds longer values that contain ", code, ".", advice);
}

/**
 * Offers the exact filter for a search of the form `NAME=VALUE`, unless that filter is in use.
 *
 * @param {{q?: string, param?: unknown}} filter
 */
export function exactFilterOffer({ q: text, param }) {
  if (!text || param || !isAssignment(text)) return null;
  const offer = h("a", { href: urlWith({ q: null, param: text, continue: null }) }, "Show only this value");
  return notice("exact", "waiting", "The search also finds longer values. ", offer);
}
