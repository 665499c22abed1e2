/** The markers that git leaves in a file which it cannot merge. */

/** The groups are our lines and theirs. With the style `diff3`, git puts the common ancestor between them. */
const CONFLICT = /^<{7} .*\n([^]*?)(?:^\|{7}[^]*?)?^={7}\n([^]*?)^>{7} .*\n?/gm;

export const hasConflictMarkers = (text: string): boolean => /^(?:<{7}|>{7}) /m.test(text);

/** Returns a text twice: with our side of each conflict, and with theirs. */
export function splitConflicts(text: string): readonly [ours: string, theirs: string] {
  const lines = text.replaceAll('\r\n', '\n');
  return [lines.replaceAll(CONFLICT, '$1'), lines.replaceAll(CONFLICT, '$2')];
}
