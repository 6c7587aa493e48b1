// Arguments as a POSIX shell writes and reads them. Nothing is expanded: `$HOME` and `*` are plain text.
//
// Two kinds of pasted text stay as they are, although a shell would change them: a JSON object or array, and a backslash
// before a letter, a digit or a dot, as in `C:\data` or `\d+\.csv`.

const quote = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** A line that a shell would split into these words. */
export const joinWords = (words) => words.map(quote).join(" ");

/** The JSON object or array that this text begins with, if there is one. */
function leadingJson(text) {
  let depth = 0;
  for (const { 0: token, index } of text.matchAll(/"(?:[^"\\]|\\.)*"|[{}[\]]/gs)) {
    if ("{[".includes(token)) depth++;
    else if ("}]".includes(token)) depth--;
    if (depth > 0) continue;
    try {
      JSON.parse(text.slice(0, index + 1));
      return text.slice(0, index + 1);
    } catch {
      return null;
    }
  }
  return null;
}

/** The text for the bracket at this index: the JSON that it opens, or only itself. */
function bracketed(line, index) {
  const rest = line.slice(index);
  const json = leadingJson(rest);
  if (!json && /^[\s=]?$/.test(line[index - 1] ?? "") && /^[{[][\s{[]*["']/.test(rest))
    throw new SyntaxError(`What begins with ${rest[0]} is not valid JSON. Correct it, or put it in quotes.`);
  return json ?? rest[0];
}

/** The words of a line. Throws a SyntaxError if a quote is not closed, or would be lost from text that resembles JSON. */
export function splitWords(line) {
  const part = /(\s+)|'([^']*)'|"((?:[^"\\]|\\.)*)"|([{[])|(\\[\p{L}\p{N}_.]|[^\s'"\\{[]+)|\\(.)/suy;
  const words = [];
  let isInWord = false;
  while (part.lastIndex < line.length) {
    const next = line[part.lastIndex];
    const match = part.exec(line);
    if (!match)
      throw new SyntaxError(next === "\\" ? "Nothing follows the last backslash." : `The quote ${next} is not closed.`);
    const [, space, single, double, bracket, plain, escaped] = match;
    if (escaped === "\n") continue;
    const literal = bracket && bracketed(line, match.index);
    if (literal) part.lastIndex = match.index + literal.length;
    if (!space) {
      if (!isInWord) words.push("");
      words[words.length - 1] += literal ?? single ?? double?.replace(/\\(["\\$`])/g, "$1") ?? escaped ?? plain;
    }
    isInWord = !space;
  }
  return words;
}
