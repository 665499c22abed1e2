/**
 * The reader of every CSV file. DuckDB parses it with fixed options, because its guesses lose rows without an error:
 * it may take an apostrophe for a quote, or `#` for a comment. The header shows the delimiter. Only the user
 * can say whether the quotes of TSV are text.
 */
import type * as DuckDb from '@duckdb/node-api';
import { getErrorMessage } from 'decoraft/internal/base';
import { appendFile } from 'node:fs/promises';
import { formatCount } from '../output.js';
import { unescapeFormula } from './csv-cells.js';
import { type CsvRow, DoubtFinder } from './csv-doubts.js';
import { type Line, readLines } from './folder.js';
import { describeHeader, type Header } from './header.js';
import { quotePath } from './sql-types.js';

/**
 * A line of spaces has too few cells, and only `ignore_errors` lets DuckDB pass it. That also skips each broken row,
 * so {@link readRows} compares the rows with the lines of the file.
 */
const OPTIONS = `auto_detect = false, header = false, skip = 0, comment = '', nullstr = '',
  allow_quoted_nulls = false, strict_mode = true, null_padding = false, ignore_errors = true, encoding = 'utf-8',
  compression = 'none', max_line_size = 2000000, hive_partitioning = false`;

const DELIMITERS = [',', ';', '\t', '|'];
const QUOTED_CELL = /(?<=^|[,;\t|]) *"[^"]*(?:""[^"]*)*"/g;
/** The characters that a parser may remove from a line. */
const SYNTAX = /[\s",;|]+/g;
/** DuckDB also recognizes an opening quote after a space. */
const OPENING_QUOTE = /^ *"/;
const QUOTE_ADVICE =
  'put a cell with a delimiter, a quote or a line break in quotes, and double the quotes within it';

export interface CsvFile {
  readonly path: string;
  /** The name of the file in messages. */
  readonly label: string;
}

/** The meanings of a quote at the start of a cell of TSV: a character of the value, or the quoting of CSV. */
export const TSV_QUOTES = ['text', 'csv'] as const;
export type TsvQuotes = (typeof TSV_QUOTES)[number];

interface CsvContext {
  readonly connection: DuckDb.DuckDBConnection;
  readonly signal: AbortSignal;
  readonly tsvQuotes: TsvQuotes | undefined;
}

interface Dialect {
  readonly delimiter: string;
  /** Empty if quotes are ordinary characters. */
  readonly quote: '"' | '';
  readonly columnCount: number;
}

interface ParsedRow extends CsvRow {
  /** The row as the file spells it, without its line breaks. */
  readonly source: string;
}

interface FilledLine extends Line {
  /** The text without {@link SYNTAX}. */
  readonly content: string;
}

/**
 * Writes the rows of a file to `target` as JSON Lines, each in the line in which the file has it. All values are
 * texts or null. Empty rows are left out, and so are empty columns without a name.
 *
 * @throws Error that names the line, if the file is not valid CSV, or has ambiguous quotes.
 */
export async function convertCsv(
  { connection, signal, tsvQuotes }: CsvContext,
  file: CsvFile,
  target: string,
): Promise<Header> {
  const dialect = await readDialect(file, tsvQuotes);
  if (dialect.delimiter === '\t' && !tsvQuotes) await assertNoQuotedCell(file, signal);
  const batches = readRows(connection, file, dialect);
  const [head] = (await batches.next()).value!;
  const titles = head!.cells.map((cell) => unescapeFormula(cell ?? ''));
  const names = titles.map((title, at) => title.trim() || `column${at}`);
  const isPadded = titles.map((title) => title !== title.trim());
  const isUsed = titles.map((title) => title.trim() !== '');
  const doubts = new DoubtFinder(file.label, names, dialect.delimiter);
  let writtenLine = 1;
  function toLine(row: ParsedRow): string {
    const cells = row.cells.map((cell, at) =>
      isPadded[at] ? removePadding(cell, row, file, dialect) : cell,
    );
    doubts.note({ line: row.line, cells }, row.source);
    const entries = cells.map((cell, at) => [names[at]!, cell] as const);
    const kept = entries.filter(([, cell], at) => (isUsed[at] ||= !isBlank(cell)));
    const breakCount = Math.max(1, row.line - writtenLine);
    writtenLine += breakCount;
    return '\n'.repeat(breakCount) + JSON.stringify(Object.fromEntries(kept));
  }
  await appendFile(target, '');
  for await (const rows of batches) {
    signal.throwIfAborted();
    await appendFile(target, rows.map(toLine).join(''));
  }
  const place = `${file.label}:${head!.line}`;
  const header = {
    place,
    isFirstLine: true,
    names: names.filter((_, at) => isUsed[at]),
    doubts: doubts.list(),
  };
  const repeated = names.find((name, at) => names.indexOf(name) < at);
  if (repeated === undefined) return header;
  throw new Error(`${place}: two columns have the name ${repeated}; rename one. ${describeHeader(header)}`);
}

/** Takes the delimiter that the header has most often. */
async function readDialect(file: CsvFile, tsvQuotes: TsvQuotes | undefined): Promise<Dialect> {
  // The header of a single column has no delimiter, and the first one in this list wins.
  const delimiters = /\.tsv$/i.test(file.path) ? ['\t', ...DELIMITERS] : DELIMITERS;
  for await (const [first] of readFilledLines(file)) {
    const { text } = first!;
    const count = (delimiter: string): number => countCells(text, { delimiter, quote: '"' });
    const delimiter = delimiters.reduce((best, other) => (count(other) > count(best) ? other : best));
    const quote = delimiter === '\t' && tsvQuotes !== 'csv' ? '' : '"';
    return { delimiter, quote, columnCount: countCells(text, { delimiter, quote }) };
  }
  throw new Error(`${file.label} is empty; export it again, with the names of the columns in its first line`);
}

const countCells = (line: string, { delimiter, quote }: Pick<Dialect, 'delimiter' | 'quote'>): number =>
  (quote ? line.replaceAll(QUOTED_CELL, '') : line).split(delimiter).length;

/** Spreadsheets quote the cells of TSV as those of CSV. Databases and the registered format of TSV do not. */
async function assertNoQuotedCell({ label, path }: CsvFile, signal: AbortSignal): Promise<void> {
  for await (const lines of readLines(path)) {
    signal.throwIfAborted();
    for (const { number, text } of lines.filter((line) => line.text.includes('"')).flatMap(splitLine)) {
      const at = text.split('\t').findIndex((cell) => OPENING_QUOTE.test(cell));
      if (at < 0) continue;
      throw new Error(
        `${label}:${number}: cell ${at + 1} begins with a quote, which is ambiguous in TSV; add --tsv-quotes text ` +
          'to keep such quotes, as for the text format of a database, or --tsv-quotes csv to read them as the ' +
          'quoting of CSV, as for the file of a spreadsheet',
      );
    }
  }
}

const isBlank = (cell: string | null): boolean => cell === null || cell.trim() === '';

/** Yields the header alone, and then batches of the other rows that are not empty. */
async function* readRows(
  connection: DuckDb.DuckDBConnection,
  file: CsvFile,
  dialect: Dialect,
): AsyncGenerator<readonly ParsedRow[], undefined> {
  const lines = readFilledLines(file);
  let rest = [].values() as Iterator<FilledLine, undefined>;
  async function readMore(): Promise<FilledLine | undefined> {
    rest = ((await lines.next()).value ?? []).values();
    return rest.next().value;
  }
  let next = await readMore();
  let head: ParsedRow | undefined;
  try {
    for await (const batch of parse(connection, file, dialect)) {
      const rows: ParsedRow[] = [];
      for (const cells of batch) {
        if (cells.every(isBlank)) continue;
        const first = next;
        const parsed = cells.join('').replaceAll(SYNTAX, '');
        let expected = '';
        let source = '';
        while (next && expected.length < parsed.length) {
          expected += next.content;
          source += next.text;
          next = rest.next().value ?? (await readMore());
        }
        if (parsed !== expected) throw createRowError(file, dialect, first!, head);
        const row = { line: first?.number ?? 1, cells, source };
        if (head) rows.push(row);
        else yield [row];
        head ??= row;
      }
      if (head) yield rows;
    }
    if (next) throw createRowError(file, dialect, next, head);
  } finally {
    await lines.return(undefined);
  }
}

async function* parse(
  connection: DuckDb.DuckDBConnection,
  { label, path }: CsvFile,
  { columnCount, delimiter, quote }: Dialect,
): AsyncGenerator<readonly CsvRow['cells'][]> {
  const columns = Array.from({ length: columnCount }, (_, at) => `c${at}: 'VARCHAR'`);
  const syntax = `delim = '${delimiter}', quote = '${quote}', escape = '${quote}'`;
  const rows = `read_csv(${quotePath(path)}, ${OPTIONS}, ${syntax}, columns = {${columns.join()}})`;
  // A table may exceed the memory, and all errors occur before its first row is read.
  await connection.run(`CREATE OR REPLACE TABLE _csv AS FROM ${rows}`).catch((cause: unknown) => {
    if (!getErrorMessage(cause).includes('invalid state')) throw cause;
    // DuckDB's message suggests options that skip rows.
    throw new Error(`${label}: its lines end in different ways; end all lines alike, with LF or with CRLF`);
  });
  const result = await connection.stream('FROM _csv');
  try {
    yield* result.yieldRows() as AsyncIterable<readonly CsvRow['cells'][]>;
  } finally {
    // An unfinished stream would block the connection.
    for await (const chunk of result) chunk.reset();
  }
}

/** Yields the lines that have more than {@link SYNTAX}, in batches that are not empty. */
async function* readFilledLines({ path }: CsvFile): AsyncGenerator<readonly FilledLine[], undefined> {
  for await (const lines of readLines(path)) {
    const filled = lines.flatMap(splitFilled);
    if (filled.length > 0) yield filled;
  }
}

/** Spreadsheets on a Mac may end their lines with a carriage return alone. */
function splitLine(line: Line): readonly Line[] {
  return line.text.split('\r').map((text, at) => ({ number: line.number + at, text }));
}

function splitFilled(line: Line): readonly FilledLine[] {
  return splitLine(line)
    .map(({ number, text }) => ({ number, text, content: text.replaceAll(SYNTAX, '') }))
    .filter(({ content }) => content !== '');
}

/** Does not quote the row, which may have a secret. */
function createRowError(
  { label }: CsvFile,
  { columnCount, delimiter, quote }: Dialect,
  { number, text }: Line,
  head: CsvRow | undefined,
): Error {
  const problem = `${label}:${number}: this is not valid CSV`;
  if (!head)
    return new Error(
      `${problem}, because a quote in the header does not end in its line; rename that column`,
    );
  const cellCount = countCells(text, { delimiter, quote });
  const advice = quote ? QUOTE_ADVICE : `${QUOTE_ADVICE}, with --tsv-quotes csv`;
  if (cellCount === columnCount || (quote && text.replaceAll(QUOTED_CELL, '').includes(quote)))
    return new Error(
      `${problem}, because the row has a stray quote, lacks some of its ${formatCount(columnCount, 'cell')}, or exceeds 2 MB; ${advice}`,
    );
  const names = head.cells.map((cell) => cell ?? '');
  return new Error(
    `${problem}, because the row has ${formatCount(cellCount, 'cell')}, and the header in line ${head.line} has ${columnCount}; ` +
      `give each row all its cells, or ${advice}. ${describeHeader({ names, isFirstLine: true })}`,
  );
}

/** Spaces around a name in the header show that the cells of its column have such spaces too. */
function removePadding(
  cell: string | null,
  { line, source }: ParsedRow,
  { label }: CsvFile,
  { quote }: Dialect,
): string | null {
  if (cell === null || cell === '' || /[\r\n]/.test(cell)) return cell;
  if (!quote) return cell.trim() || null;
  if (source.includes(`"${cell.replaceAll('"', '""')}"`)) return cell;
  // DuckDB only recognizes an opening quote after one space.
  if (/^\s+"/.test(cell)) throw new Error(`${label}:${line}: several spaces precede a quote; remove them`);
  return cell.trim() || null;
}
