/** Finds the places where valid CSV may mean something else than it says. Only the whole file shows them. */
import { unescapeFormula } from './csv-cells.js';
import { quoteText } from './sql-types.js';

/** Either a fraction, or a whole number with a point between its thousands. */
const POINT_OR_THOUSANDS = /^\s*[+-]?[1-9]\d{0,2}\.\d{3}\s*$/;
const FRACTION = /^\s*[+-]?\d*\.\d+\s*$/;
/** Some programs write each whole number of a column this way if one of its cells is empty. */
const WHOLE_WITH_POINT = /^-?\d+\.0$/;
/** PostgreSQL's text format, which `COPY` writes by default, has no other backslashes. MySQL's is similar. */
const COPY_ESCAPE = /\\[\\0bfnrtvN]/g;
const COPY_NULL = '\\N';
const LABEL_OF_TOTAL =
  /(?<!\p{L})(?:totals?|subtotal|totale|totaal|sum|suma|summe|somme|gesamt|итого|合计|合計)(?!\p{L})/iu;
/** A spreadsheet adds the exact values, but saves them rounded. */
const TOLERANCE_OF_TOTAL = 0.01;

export interface CsvRow {
  /** The line of the file in which the row begins, from 1. */
  readonly line: number;
  /** A cell without any character, not even quotes, is null. */
  readonly cells: readonly (string | null)[];
}

export interface Doubt {
  /** Names the place, the value and the remedy. */
  readonly message: string;
  /** Set if the doubt only matters when a column is read as numbers, or as the keys of entities. */
  readonly use?: { readonly column: string; readonly as: 'keys' | 'numbers' };
}

interface Place {
  readonly line: number;
  readonly column: string;
}

export class DoubtFinder {
  readonly #label: string;
  readonly #names: readonly string[];
  /** By column: its first row with a number such as `1.234`, until another number shows that points are decimal. */
  readonly #points: (CsvRow | 'decimal' | undefined)[];
  /** By column: the sum of all rows but the last. */
  readonly #sums: number[];
  /** By column: whether all its cells match {@link WHOLE_WITH_POINT}. */
  readonly #areWhole: boolean[];
  /** The first cell with a backslash, until one shows that backslashes are ordinary characters. */
  #escape: Place | 'literal' | undefined;
  #null: Place | undefined;
  #apostrophe: Place | undefined;
  #repeatedHeader: CsvRow | undefined;
  #last: CsvRow | undefined;
  #rowCount = 0;

  constructor(label: string, names: readonly string[], delimiter: string) {
    this.#label = label;
    this.#names = names;
    // A spreadsheet that writes decimal commas chooses another delimiter.
    this.#points = names.map(() => (delimiter === ',' ? 'decimal' : undefined));
    this.#escape = delimiter === '\t' ? undefined : 'literal';
    this.#sums = names.map(() => 0);
    this.#areWhole = names.map(() => true);
  }

  /** @param source The row as the file spells it. */
  note(row: CsvRow, source: string): void {
    for (const [at, cell] of row.cells.entries()) {
      if (cell !== null) this.#noteEscapes(cell, row.line, at, source);
      this.#sums[at]! += Number(this.#last?.cells[at]) || 0;
      this.#areWhole[at] &&= WHOLE_WITH_POINT.test(cell ?? '');
      if (cell === null || this.#points[at] === 'decimal') continue;
      if (POINT_OR_THOUSANDS.test(cell)) this.#points[at] ??= row;
      else if (FRACTION.test(cell)) this.#points[at] = 'decimal';
    }
    if (row.cells.every((cell, at) => cell?.trim() === this.#names[at])) this.#repeatedHeader ??= row;
    this.#last = row;
    this.#rowCount += 1;
  }

  #noteEscapes(cell: string, line: number, at: number, source: string): void {
    const column = this.#names[at]!;
    if (unescapeFormula(cell) !== cell) this.#apostrophe ??= { line, column };
    if (!cell.includes('\\')) return;
    // Only CSV has quotes, and they make a cell literal.
    const isQuoted = source.includes(`"${cell.replaceAll('"', '""')}"`);
    if (cell === COPY_NULL && !isQuoted) this.#null ??= { line, column };
    else if (cell.replaceAll(COPY_ESCAPE, '').includes('\\')) this.#escape = 'literal';
    else if (!isQuoted) this.#escape ??= { line, column };
  }

  /** Must follow the last call of {@link note}. */
  list(): readonly Doubt[] {
    return [
      ...this.#listEscapes(),
      ...this.#listHeader(),
      ...this.#listTotal(),
      ...this.#listPoints(),
      ...this.#listKeys(),
    ];
  }

  *#listEscapes(): Iterable<Doubt> {
    const file = quoteText(this.#label);
    const describe = ({ column, line }: Place, problem: string): Doubt => ({
      message: `${this.#label}:${line}: ${column}: ${problem}. To keep such cells as they are, replace the path with --into TABLE --sql "from csv_texts(${file})"`,
    });
    const exportAgain = "as in the text format of PostgreSQL's COPY; export again with (format csv, header)";
    if (this.#null) yield describe(this.#null, `${COPY_NULL} may stand for NULL, ${exportAgain}`);
    else if (typeof this.#escape === 'object')
      yield describe(this.#escape, `a backslash may begin an escape such as \\n, ${exportAgain}`);
    if (!this.#apostrophe) return;
    const problem = 'the first apostrophe may only keep a spreadsheet from running a formula';
    yield describe(this.#apostrophe, `${problem}; to remove it, select from csv_unescaped(${file})`);
  }

  *#listHeader(): Iterable<Doubt> {
    if (!this.#repeatedHeader) return;
    yield { message: `${this.#label}:${this.#repeatedHeader.line}: the row repeats the header; remove it` };
  }

  *#listKeys(): Iterable<Doubt> {
    if (!this.#last) return;
    const { cells, line } = this.#last;
    for (const [at, column] of this.#names.entries()) {
      if (!this.#areWhole[at]) continue;
      const message =
        `${this.#label}:${line}: ${column}: all keys end with .0, as "${cells[at]!}" does, and may stand for whole numbers; ` +
        `remove the .0, or keep it with --sql "from csv_texts(${quoteText(this.#label)})"`;
      yield { message, use: { column, as: 'keys' } };
    }
  }

  *#listPoints(): Iterable<Doubt> {
    for (const [at, row] of this.#points.entries()) {
      if (typeof row !== 'object') continue;
      const column = this.#names[at]!;
      const text = row.cells[at]!.trim();
      const message =
        `${this.#label}:${row.line}: ${column}: the point in "${text}" may separate thousands or decimals; ` +
        `remove the points from this column, or write ${text}0 here if they are decimal points`;
      yield { message, use: { column, as: 'numbers' } };
    }
  }

  *#listTotal(): Iterable<Doubt> {
    if (this.#rowCount < 3) return;
    const { cells, line } = this.#last!;
    const label = LABEL_OF_TOTAL.exec(cells.find((cell) => cell?.trim()) ?? '')?.[0];
    const isSum = (sum: number, at: number): boolean =>
      Math.abs(Number(cells[at]) - sum) < TOLERANCE_OF_TOTAL * Math.abs(sum);
    if (label === undefined || !this.#sums.some(isSum)) return;
    yield {
      message: `${this.#label}:${line}: the row "${label}" adds up the rows above it; remove it, or move it up if it is data`,
    };
  }
}
