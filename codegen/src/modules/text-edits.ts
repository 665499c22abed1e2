import type { ts } from 'ts-morph';

interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/** Collects changes of a source text that keep each line at its number. They must not overlap. */
export class TextEdits {
  readonly #source: string;
  readonly #edits: Edit[] = [];

  constructor(source: string) {
    this.#source = source;
  }

  /** Texts at the same position appear in the order of their insertion. */
  insert(position: number, text: string): void {
    this.replaceRange(position, position, text);
  }

  replace(node: ts.Node, text: string): void {
    this.replaceRange(node.getStart(), node.end, text);
  }

  replaceRange(start: number, end: number, text: string): void {
    const lineBreaks = this.#source.slice(start, end).replaceAll(/[^\n]/g, '');
    this.#edits.push({ start, end, text: text + lineBreaks });
  }

  /** @param editInside Makes the changes within the node. */
  wrap(node: ts.Node, before: string, after: string, editInside: () => void): void {
    this.insert(node.getStart(), before);
    editInside();
    this.insert(node.end, after);
  }

  apply(): string {
    let position = 0;
    let result = '';
    for (const { end, start, text } of this.#edits.toSorted(
      (one, other) => one.start - other.start || one.end - other.end,
    )) {
      result += this.#source.slice(position, start) + text;
      position = end;
    }
    return result + this.#source.slice(position);
  }
}
