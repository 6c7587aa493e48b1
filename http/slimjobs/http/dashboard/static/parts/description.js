// The description of a job or a parameter. It is plain text, in which only web addresses become links.

import { h } from "../lib/dom.js";

/** An address ends at a space, a quotation mark, an invisible character, or punctuation of a script without spaces. */
const CANDIDATE = /(?<![a-z\d])https?:\/\/[^\s<>"`\\\p{C}\p{Pi}\p{Pf}—…、。，；：！？（）「」【】]+/iu;
const TRAILING_PUNCTUATION = /[.,;:!?'*([{]+$/;
const [OPENING, CLOSING] = ["([{", ")]}"];

/**
 * A bracket that closes outside the address ends it: `(https://a.example/b_(c))` links to `https://a.example/b_(c)`.
 *
 * @param {string} candidate
 */
function addressIn(candidate) {
  const open = [];
  let end = 0;
  for (; end < candidate.length; end++) {
    const character = candidate[end];
    if (OPENING.includes(character)) open.push(OPENING.indexOf(character));
    else if (CLOSING.includes(character) && open.pop() !== CLOSING.indexOf(character)) break;
  }
  return candidate.slice(0, end).replace(TRAILING_PUNCTUATION, "");
}

/**
 * The text, with its `http` and `https` addresses as links. They open in a new tab, so that a form keeps its input.
 *
 * @param {string} text
 * @returns {(string | HTMLElement)[]}
 */
export function withLinks(text) {
  const match = CANDIDATE.exec(text);
  if (!match) return [text];
  const href = addressIn(match[0]);
  return [
    text.slice(0, match.index),
    URL.canParse(href) ? h("a", { class: "address", href, target: "_blank", rel: "noreferrer" }, href) : href,
    ...withLinks(text.slice(match.index + href.length)),
  ];
}

/** @param {{Description?: string}} definition */
export const descriptionOf = ({ Description: text }) =>
  text && h("p", { class: "description", key: "description" }, withLinks(text));
