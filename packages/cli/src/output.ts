import { type Clock, escapeControls, systemClock } from 'decoraft/internal/base';
import type { Terminal } from './command.js';

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'] as const;
const UNIT_BYTES = 1024;

/** `1,234,567`. */
export function formatNumber(value: number): string {
  return value.toLocaleString('en-US');
}

/** `17 B`, `16.0 MiB`. */
export function formatBytes(value: number): string {
  let amount = value;
  let unit = 0;
  while (amount >= UNIT_BYTES && unit < UNITS.length - 1) {
    amount /= UNIT_BYTES;
    unit++;
  }
  return `${unit === 0 ? amount : amount.toFixed(1)} ${UNITS[unit] ?? ''}`;
}

/** `1 entry`, `2 entries`. */
export function formatCount(value: number, singular: string, plural = `${singular}s`): string {
  return `${formatNumber(value)} ${value === 1 ? singular : plural}`;
}

const BAR_WIDTH = 24;

/** Draws a progress bar. It is full if `total` is 0. */
export function progressBar(done: number, total: number): string {
  const filled = total === 0 ? BAR_WIDTH : Math.min(BAR_WIDTH, Math.round((BAR_WIDTH * done) / total));
  return `[${'='.repeat(filled).padEnd(BAR_WIDTH)}]`;
}

/** Real milliseconds between progress lines if output is not a terminal. */
const LINE_INTERVAL_MS = 2_000;
const BAR_INTERVAL_MS = 50;
const SECOND_MS = 1_000;

/** Progress of a task measured in bytes: a bar in a terminal, occasional lines elsewhere. */
export class ByteProgress {
  readonly #terminal: Terminal;
  readonly #label: string;
  readonly #clock: Clock;
  readonly #startedMs: number;
  #shownMs: number;

  /** @param label Precedes the numbers, such as `verifying`. */
  constructor(terminal: Terminal, label: string, clock: Clock = systemClock) {
    this.#terminal = terminal;
    this.#label = label;
    this.#clock = clock;
    this.#startedMs = clock.monotonicMs();
    this.#shownMs = this.#startedMs;
  }

  /** @param format Formats another unit than bytes. */
  show(doneBytes: number, totalBytes: number, format = formatBytes): void {
    const { print, printOver } = this.#terminal;
    const nowMs = this.#clock.monotonicMs();
    const isLast = doneBytes >= totalBytes;
    if (nowMs - this.#shownMs < (printOver ? BAR_INTERVAL_MS : LINE_INTERVAL_MS) && !(printOver && isLast))
      return;
    this.#shownMs = nowMs;
    const message = `${this.#label} ${this.#describe(doneBytes, totalBytes, format)}`;
    if (printOver) printOver(`${progressBar(doneBytes, totalBytes)} ${message}`);
    else print(message);
  }

  /** Removes the bar so that other lines can follow. */
  clear(): void {
    this.#terminal.printOver?.('');
  }

  #describe(doneBytes: number, totalBytes: number, format: (amount: number) => string): string {
    const elapsedMs = Math.max(1, this.#clock.monotonicMs() - this.#startedMs);
    const speed = format(Math.round((doneBytes * SECOND_MS) / elapsedMs));
    return `${format(doneBytes)} of ${format(totalBytes)}, ${percent(doneBytes, totalBytes)} %, ${speed}/s`;
  }
}

function percent(done: number, total: number): number {
  return total === 0 ? 100 : Math.floor((100 * done) / total);
}

/** Abort reason of an interrupted command. */
export class Interrupted extends Error {
  override name = 'Interrupted';
}

/** Returns a signal that aborts with {@link Interrupted} when the user interrupts the command. */
export function createInterruptSignal(terminal: Terminal): AbortSignal {
  const controller = new AbortController();
  void terminal.untilInterrupted().then(() => controller.abort(new Interrupted('interrupted')));
  return controller.signal;
}

export interface Column {
  readonly title: string;
  readonly align?: 'left' | 'right';
}

/** Formats rows under their column titles. Returns no lines if there are no rows. */
export function formatTable(
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): readonly string[] {
  if (rows.length === 0) return [];
  const widths = columns.map(({ title }, at) =>
    Math.max(title.length, ...rows.map((row) => escapeControls(row[at] ?? '').length)),
  );
  const formatLine = (cells: readonly string[]): string =>
    columns
      .map(({ align }, at) => {
        const cell = escapeControls(cells[at] ?? '');
        const width = widths[at] ?? 0;
        return align === 'right' ? cell.padStart(width) : cell.padEnd(width);
      })
      .join('  ')
      .trimEnd();
  return [formatLine(columns.map(({ title }) => title)), ...rows.map(formatLine)];
}

/** Formats `name  value` lines with aligned values. */
export function alignPairs(pairs: readonly (readonly [name: string, value: string])[]): readonly string[] {
  const width = Math.max(...pairs.map(([name]) => name.length));
  return pairs.map(([name, value]) => `${name.padEnd(width)}  ${value}`);
}

const escapeLines = (text: string): string => text.replaceAll(/[^\t\n]+/g, escapeControls);

/** Keeps the text of users from steering the terminal, whichever command prints it. */
export function createSafeTerminal(terminal: Terminal): Terminal {
  return {
    ...terminal,
    print: (text) => terminal.print(escapeLines(text)),
    printData: (text) => terminal.print(terminal.printOver ? escapeLines(text) : text),
    printError: (text) => terminal.printError(escapeLines(text)),
  };
}
