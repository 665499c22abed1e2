export const toCode = (text) => `\`${text}\``;

export const listCode = (names) => names.map(toCode).join(', ');

const toCell = (text) => text.replaceAll(/\s+/g, ' ').replaceAll('|', '\\|');

/** Returns no text without rows. The cells are not padded, so a changed docstring changes one line. */
export function emitTable(headings, rows) {
  if (rows.length === 0) return '';
  const lines = [headings, headings.map(() => '---'), ...rows];
  return lines.map((cells) => `| ${cells.map(toCell).join(' | ')} |`).join('\n');
}
