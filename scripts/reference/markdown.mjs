export const toCode = (text) => `\`${text}\``;

export const listCode = (names) => names.map(toCode).join(', ');

const toCell = (text) => text.replaceAll(/\s+/g, ' ').replaceAll('|', '\\|');

/** Returns no text without rows. The cells are not padded, so a changed docstring changes one line. */
export function emitTable(headings, rows) {
  if (rows.length === 0) return '';
  const lines = [headings, headings.map(() => '---'), ...rows];
  return lines.map((cells) => `| ${cells.map(toCell).join(' | ')} |`).join('\n');
}

/** For long names and types, which would leave a table no room for their meaning. */
export function emitList(items) {
  return items.map(([name, text]) => `- ${name}: ${text}`.replaceAll(/\s+/g, ' ')).join('\n');
}
