/** A dump as JSON Lines: a folder with one file for each table, and a manifest that lists them. */
import { getErrorMessage } from 'decoraft/internal/base';
import { createReadStream } from 'node:fs';
import { appendFile, readFile, rm, writeFile } from 'node:fs/promises';
import type { DumpOptions, DumpResult, TableDescription } from 'decoraft/internal/features/dump';
import { basename, join } from 'pathe';
import { loadApp } from '../history/app.js';
import type { Invocation } from '../history/history-command.js';
import { formatCount, formatNumber } from '../output.js';
import { prepareCopy, type SourceFlags } from './source.js';

const MANIFEST = 'manifest.json';
const FORMAT = 1;
const MAX_LINE_LENGTH = 2 ** 28;

export interface Manifest extends DumpResult {
  readonly format: number;
}

export interface Line {
  /** From 1. */
  readonly number: number;
  readonly text: string;
}

export const getTablePath = (folder: string, table: string): string =>
  join(folder, `${basename(table)}.jsonl`);

/**
 * Fills an empty folder, and flushes its files.
 *
 * @param names Includes the name of each selected table, or of its machine. Without it, all data is copied.
 */
export async function writeFolder(
  invocation: Invocation<SourceFlags>,
  folder: string,
  selects: DumpOptions['selects'],
  names: readonly string[] | undefined,
): Promise<Manifest> {
  const { options, signal, terminal } = invocation;
  const program = await loadApp(options.app, terminal.cwd, signal);
  const written = new Set<string>();
  const write = (table: string, lines: string): Promise<void> => {
    written.add(table);
    return appendFile(getTablePath(folder, table), lines);
  };
  const dump = async (tables: readonly string[] | undefined): Promise<DumpResult> => {
    const copy = await prepareCopy(invocation, tables);
    return program.dump({ ...copy, revealsSecrets: options.revealSecrets ?? false, selects, write });
  };
  const result = await dump(names).catch(async (thrown: unknown) => {
    // The program may have another copy of Decoraft, with its own class of errors.
    if (Object(thrown).data?.needsWholeCopy !== true) throw thrown;
    for (const table of written) await rm(getTablePath(folder, table));
    return dump(undefined);
  });
  const manifest = { format: FORMAT, ...result };
  for (const { name } of result.tables) await appendFile(getTablePath(folder, name), '', { flush: true });
  await writeFile(join(folder, MANIFEST), `${JSON.stringify(manifest, undefined, 2)}\n`, { flush: true });
  return manifest;
}

/** Whether the folder is a dump, perhaps a damaged one. Other programs also write files of this name. */
export async function hasManifest(folder: string): Promise<boolean> {
  const text = await readFile(join(folder, MANIFEST), 'utf8').catch(() => '');
  return text.includes('"format"') && text.includes('"timeMs"');
}

export async function readDumpManifest(folder: string): Promise<Manifest> {
  try {
    const manifest = JSON.parse(new TextDecoder().decode(await readFile(join(folder, MANIFEST)))) as Manifest;
    if (manifest.format === FORMAT) return manifest;
    throw new Error(`it has the format ${manifest.format}, but this version reads ${FORMAT}`);
  } catch (cause) {
    throw new Error(
      `${folder} is not a complete dump: ${getErrorMessage(cause)}; pass a result of \`decoraft dump\``,
      { cause },
    );
  }
}

/** Yields the text of a file in pieces. @param onRead Receives the bytes so far. */
async function* readText(path: string, onRead?: (bytes: number) => void): AsyncGenerator<string> {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  const stream = createReadStream(path);
  try {
    for await (const chunk of stream) {
      yield decoder.decode(chunk as Buffer, { stream: true });
      onRead?.(stream.bytesRead);
    }
    yield decoder.decode();
  } catch (cause) {
    const remedy = 'it must be a complete file in UTF-8, which a spreadsheet calls "CSV UTF-8"';
    throw new Error(`cannot read ${path}: ${getErrorMessage(cause)}; ${remedy}`, { cause });
  }
}

/**
 * Yields the lines that are not blank, in batches, because a promise for each line would cost more than reading it.
 * Unlike `node:readline`, it does not end a line at U+2028, which JSON may contain.
 *
 * @param table Its description in the manifest. Another number of rows is an error.
 */
export async function* readLines(
  path: string,
  table?: TableDescription,
  onRead?: (bytes: number) => void,
): AsyncGenerator<readonly Line[]> {
  let rest = '';
  let number = 0;
  let rowCount = 0;
  function split(piece: string): readonly Line[] {
    const texts = piece.split('\n');
    texts[0] = rest + texts[0]!;
    rest = texts.pop()!;
    if (rest.length > MAX_LINE_LENGTH)
      throw new Error(`${path}:${number + 1}: the line is too long; write one row per line`);
    const lines = texts.map((text) => ({ number: ++number, text })).filter(({ text }) => text.trim() !== '');
    rowCount += lines.length;
    return lines;
  }
  for await (const piece of readText(path, onRead)) yield split(piece);
  yield split('\n');
  if (!table || rowCount === table.rowCount) return;
  throw new Error(
    `${path} has ${formatCount(rowCount, 'row')}, but was written with ${formatNumber(table.rowCount)}; ` +
      `copy the dump again, or correct its rowCount in ${MANIFEST} after an edit`,
  );
}
