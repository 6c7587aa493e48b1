// Ranks the passages of search_passages.py with BM25, and shows the best.
"use strict";

/**
 * @typedef {Record<"page" | "pageTitle" | "anchor" | "title" | "keywords" | "text", string> & {weight: number}} Passage
 * @typedef {{length: number, counts: Map<string, number>}} Field How often each stem and each pair occurs in a text.
 * @typedef {{passage: Passage, title: Field, keywords: Field, pageTitle: Field, text: Field}} Indexed
 * @typedef {object} Loaded What the page's earlier scripts define.
 * @property {new () => {stemWord(word: string): string}} Stemmer From Sphinx.
 * @property {Set<string>} stopwords From Sphinx.
 * @property {Passage[]} PASSAGES
 */

const loaded = /** @type {typeof window & Loaded} */ (window);

const WORD = /[\p{L}\p{N}_]+/gu;
const SATURATION = 1.2; // k1 of BM25
const LENGTH_EFFECT = 0.5; // b of BM25
const KEYWORD_WEIGHT = 0.9; // about that of a word in a short title
const PAIR_WEIGHT = 0.4; // beside 1 for a word
// Words of a question that say nothing about its subject. Sphinx's stopwords lack them.
const FILLERS = new Set("can will get use using want need make way possible happen happens tell know s".split(" "));
/** @type {[RegExp, string][]} */
const SPELLINGS = [
  [/\b(ca|wo)n['’]t\b|n['’]t\b/g, " not"],
  [/\bcron jobs?\b/g, "job"],
  [/\bconfigs?\b/g, "configuration"],
  [/\btimezones?\b/g, "timezone time zone"],
  [/\b(e-)?mails?\b/g, "email"],
  [/\bre-run/g, "rerun"],
];
const MAX_RESULTS = 40;
const MAX_PER_PAGE = 3;
const EXCERPT_LENGTH = 260;

const stemmer = new loaded.Stemmer();
/** @type {Map<string, string[]>} */
const stemsOfWords = new Map();

/** @param {string} word @returns {string} */
const stem = (word) => stemmer.stemWord(word.toLowerCase());

/**
 * The stems of all words and of their parts: "GatePods" and "gate" both find `SlimFaas__GatePods`.
 * @param {string} text
 * @returns {string[]}
 */
function stems(text) {
  return (text.match(WORD) ?? []).flatMap((word) => {
    if (!stemsOfWords.has(word)) {
      const parts = [word, ...word.split("_"), ...word.split(/_|(?<=[a-z])(?=[A-Z])/)];
      stemsOfWords.set(word, [...new Set(parts.filter(Boolean).map(stem))]);
    }
    return stemsOfWords.get(word) ?? [];
  });
}

/**
 * The stems of each two words in a row. They tell "run at once" from "run once", and keep words such as "not" and "down".
 * @param {string} text
 * @returns {string[]}
 */
function pairs(text) {
  const words = (text.match(WORD) ?? []).map(stem);
  return words.slice(1).map((word, position) => `${words[position]} ${word}`);
}

/** @param {string} text @returns {Field} */
function fieldOf(text) {
  const words = stems(text);
  const counts = new Map();
  for (const each of [...words, ...pairs(text)]) counts.set(each, (counts.get(each) ?? 0) + 1);
  return { length: words.length, counts };
}

/** @param {string} word */
const isTelling = (word) => !loaded.stopwords.has(word) && !FILLERS.has(word);

/** @param {string} query @returns {string} in the manual's spelling */
function respelled(query) {
  return SPELLINGS.reduce((text, [typed, written]) => text.replace(typed, written), query.toLowerCase());
}

/**
 * For each word of the query, the stems that match it. A word that occurs nowhere matches those that begin with it.
 * @param {string} query
 * @param {Set<string>} known
 * @returns {Set<string>[]}
 */
function termsOf(query, known) {
  const words = query.match(WORD) ?? [];
  const telling = words.filter(isTelling);
  return [...new Set((telling.length ? telling : words).map(stem))].map(
    (term) => new Set(known.has(term) ? [term] : [...known].filter((each) => each.startsWith(term))),
  );
}

/**
 * How well each passage matches one term, and how much that term says.
 * @param {Indexed[]} index
 * @param {Set<string>} term
 * @returns {{weights: number[], rarity: number}}
 */
function match(index, term) {
  const meanLength = index.reduce((sum, { text }) => sum + text.length, 0) / index.length;
  /** @param {Field} field */
  const count = ({ counts }) => [...term].reduce((sum, each) => sum + (counts.get(each) ?? 0), 0);
  const weights = index.map(({ title, keywords, pageTitle, text }) => {
    const inText = count(text) / (1 - LENGTH_EFFECT + (LENGTH_EFFECT * text.length) / meanLength);
    const inTitle = count(title) && 0.5 + count(title) / title.length; // most if the title says nothing else
    const inHeading = Math.max(inTitle, count(keywords) && KEYWORD_WEIGHT);
    return inText / (inText + SATURATION) + inHeading + (count(pageTitle) && 0.25);
  });
  const found = weights.filter(Boolean).length;
  return { weights, rarity: Math.log(1 + (index.length - found + 0.5) / (found + 0.5)) };
}

/**
 * The passages that match any term, best first. Those that match more of the terms get a higher factor.
 * @param {Indexed[]} index
 * @param {Set<string>[]} terms
 * @param {string[]} wordPairs
 * @returns {Passage[]}
 */
function rank(index, terms, wordPairs) {
  const ofTerms = terms.map((term) => match(index, term));
  const ofPairs = wordPairs.map((pair) => match(index, new Set([pair])));
  const results = index.map(({ passage }, position) => {
    /** @param {typeof ofTerms} matches */
    const sum = (matches) => matches.reduce((total, { weights, rarity }) => total + rarity * weights[position], 0);
    const matched = ofTerms.filter(({ weights }) => weights[position] > 0).length;
    return { passage, score: (sum(ofTerms) + PAIR_WEIGHT * sum(ofPairs)) * Math.sqrt(matched) * passage.weight };
  });
  return results
    .filter(({ score }) => score > 0)
    .sort((a, b) => b.score - a.score)
    .map(({ passage }) => passage);
}

/**
 * The text around the first match, with the matching words marked.
 * @param {string} text
 * @param {Set<string>[]} terms
 * @returns {HTMLElement}
 */
function excerpt(text, terms) {
  /** @param {string} word */
  const matches = (word) => stems(word).some((each) => terms.some((term) => term.has(each)));
  const first = [...text.matchAll(WORD)].find(([word]) => matches(word))?.index ?? 0;
  const start = text.lastIndexOf(" ", first - EXCERPT_LENGTH / 3) + 1;
  const end = `${text} `.indexOf(" ", Math.min(start + EXCERPT_LENGTH, text.length));
  const shown = `${start > 0 ? "… " : ""}${text.slice(start, end)}${end < text.length ? " …" : ""}`;
  const pieces = shown.split(new RegExp(`(${WORD.source})`, "u"));
  return element("p", ...pieces.map((piece) => (matches(piece) ? element("mark", piece) : piece)));
}

/** @param {string} tag @param {...(Node|string)} children @returns {HTMLElement} */
function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

/** @param {string} query */
function showResults(query) {
  const wanted = respelled(query);
  const terms = termsOf(wanted, new Set([...stemsOfWords.values()].flat()));
  /** @type {Passage[]} */
  const shown = [];
  for (const passage of rank(index, terms, pairs(wanted))) {
    const ofPage = shown.filter(({ page }) => page === passage.page).length;
    if (shown.length < MAX_RESULTS && ofPage < MAX_PER_PAGE) shown.push(passage);
  }
  for (const { page, pageTitle, anchor, title, text } of shown) {
    const link = element("a", title === pageTitle ? title : `${pageTitle} › ${title}`);
    link.setAttribute("href", `${page}#${anchor}`);
    const path = element("small", page.replace(/\.html$/, ""));
    document.getElementById("passages")?.append(element("li", link, " ", path, excerpt(text, terms)));
  }
  document.getElementById("search-status")?.append(shown.length ? "The best matches:" : "Nothing was found.");
}

const index = loaded.PASSAGES.map((passage) => ({
  passage,
  title: fieldOf(passage.title),
  keywords: fieldOf(passage.keywords),
  pageTitle: fieldOf(passage.pageTitle),
  text: fieldOf(passage.text),
}));
const query = new URLSearchParams(location.search).get("q") ?? "";
for (const input of document.querySelectorAll("input[name=q]")) input.setAttribute("value", query);
if (query) showResults(query);
