// Finds the first matching row of a table, and fills in its texts.
//
// A row is `{ if, what, why, help }`: a condition, a short name for the problem, its reason in a sentence, and what
// would help. Each help is a text or `[text, command]`. A word in braces stands for a value that was found.

/** The finding of the first matching row; `undefined` if there is none. */
export function pick(table, value, words = {}) {
  for (const row of table) {
    const found = fits(row.if, value);
    if (found) return finding(row, { ...words, ...found });
  }
  return undefined;
}

/** Fills in the texts of a row. */
export function finding(row, words) {
  return {
    id: row.id,
    ...(row.level && { level: row.level }),
    what: fill(row.what, words),
    why: fill(row.why, words),
    help: (row.help ?? []).map((help) => {
      const [text, command] = [help].flat();
      return { text: fill(text, words), command: command && fill(command, words, quote) };
    }),
  };
}

/** The groups of a pattern, or an empty object if all fields match. */
function fits(wanted, value) {
  if (wanted === undefined) return {};
  if (wanted instanceof RegExp) {
    const found = wanted.exec(value ?? '');
    return found && { ...found, ...found.groups };
  }
  const same = ([field, want]) =>
    want instanceof RegExp ? want.test(value?.[field] ?? '') : value?.[field] === want;
  return Object.entries(wanted).every(same) ? {} : undefined;
}

/** Replaces words in braces. Unknown words are removed. */
export function fill(text, words, write = String) {
  return text.replace(/\{(\w+)\}/g, (_, word) => (words[word] === undefined ? '' : write(words[word])));
}

/** Quotes a word for a shell. */
export function quote(word) {
  const text = String(word);
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}
