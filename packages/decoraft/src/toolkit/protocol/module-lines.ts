/** The compiled modules of a release, and the maps from their lines to those of the sources. */

/** One file of the user, or one library. Old release files must keep working, so this is a format. */
export interface ModuleCode {
  /** Such as `src/note.machine.ts` or `zod`. */
  readonly name: string;
  /** The body of a function. */
  readonly code: string;
  /** Paths from the directory of the lock. */
  readonly sources: readonly string[];
  /**
   * One entry for each line of the code, separated by white space:
   *
   * - `7` is line 7 of the current source, and `-` is a line without a source.
   * - `2:7` first makes `sources[2]` the current source. At the start, that is `sources[0]`.
   * - `7+8@30` is line 7 for the first 30 characters, and then line 8.
   */
  readonly lines: string;
}

/** A part of a line of code that comes from one line of a source. */
export interface LinePart {
  /** The number of characters before the part. */
  readonly start: number;
  /** From the directory of the lock. */
  readonly path: string;
  /** Counts from 1. */
  readonly line: number;
}

export type LineMap = Pick<ModuleCode, 'lines' | 'sources'>;

const PART = /(?:(\d+):)?(\d+)(?:@(\d+))?/g;

export function parseLines({ lines, sources }: LineMap): readonly LinePart[][] {
  const entries = lines.trim().split(/\s+/);
  let path = sources[0];
  return entries.map((entry) =>
    Array.from(entry.matchAll(PART), ([, source, line, start = '0']) => {
      if (source !== undefined) path = sources[Number(source)];
      return { start: Number(start), path: path!, line: Number(line) };
    }),
  );
}

/** Returns a place such as `src/account.machine.ts:7`. The line and the column of the code count from 0. */
export function findSourceLine(
  lines: readonly LinePart[][],
  line: number,
  column: number,
): string | undefined {
  const part = lines[line]?.findLast(({ start }) => start <= column);
  return part && `${part.path}:${part.line}`;
}
