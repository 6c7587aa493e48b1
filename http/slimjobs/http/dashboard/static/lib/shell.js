// Arguments as a POSIX shell writes and reads them. Nothing is expanded: `$HOME` and `*` are plain text.

const quote = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** A line that a shell would split into these words. */
export const joinWords = (words) => words.map(quote).join(" ");

/** The words of a line. Throws a SyntaxError if a quote is not closed. */
export function splitWords(line) {
  const part = /(\s+)|'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|([^\s'"\\]+)/sy;
  const words = [];
  let isInWord = false;
  while (part.lastIndex < line.length) {
    const next = line[part.lastIndex];
    const match = part.exec(line);
    if (!match)
      throw new SyntaxError(next === "\\" ? "Nothing follows the last backslash." : `The quote ${next} is not closed.`);
    const [, space, single, double, escaped, plain] = match;
    if (escaped === "\n") continue;
    if (!space) {
      if (!isInWord) words.push("");
      words[words.length - 1] += single ?? double?.replace(/\\(["\\$`])/g, "$1") ?? escaped ?? plain;
    }
    isInWord = !space;
  }
  return words;
}
