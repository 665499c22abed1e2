/**
 * Writes the cells of CSV such that a spreadsheet takes no text for a formula.
 *
 * As OWASP advises, such a text gets an apostrophe in front. So does a text in which only apostrophes precede the
 * formula, which makes the escape reversible. Any other text that begins with an apostrophe stays as it is, so the
 * files of other programs change as little as possible.
 */

/** A spreadsheet may trim spaces, and may read the full-width signs as the plain ones. */
// oxlint-disable-next-line no-control-regex -- OWASP also lists the null character.
const FORMULA = /^'*(?:[\t\r\n\0]|\s*[=+\-@＝＋－＠])/;

export function escapeFormula(text: string): string {
  return FORMULA.test(text) ? `'${text}` : text;
}

/** Matches an escaped formula, in the syntax of DuckDB. The first group is the text after the added apostrophe. */
export const ESCAPED_FORMULA = String.raw`^'('*(?:[\t\r\n\x00]|[\s\v\p{Z}\x{FEFF}]*[=+\-@＝＋－＠]))`;

export function unescapeFormula(cell: string): string {
  return cell.startsWith("'") && FORMULA.test(cell) ? cell.slice(1) : cell;
}

/**
 * Follows RFC 4180. As in PostgreSQL, an empty text has quotes, and NULL has none. Other delimiters than the comma
 * get quotes too, because a reader may also split at them.
 */
export function quoteCell(text: string): string {
  return /^$|[",;|\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
