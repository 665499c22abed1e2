import { MagicString } from 'magic-string';
import type { ts } from 'ts-morph';

/** Changes a source text, and keeps each line at its number. The changes must not overlap. */
export class TextEdits {
  readonly #text: MagicString;

  constructor(source: string) {
    this.#text = new MagicString(source);
  }

  /** Texts at the same position appear in the order of their insertion. */
  insert(position: number, text: string): void {
    this.#text.appendLeft(position, text);
  }

  replace(node: ts.Node, text: string): void {
    this.replaceRange(node.getStart(), node.end, text);
  }

  replaceRange(start: number, end: number, text: string): void {
    if (start === end) return this.insert(start, text);
    const lineBreaks = this.#text.original.slice(start, end).replaceAll(/[^\n]/g, '');
    this.#text.update(start, end, text + lineBreaks);
  }

  /** @param editInside Makes the changes within the node. */
  wrap(node: ts.Node, before: string, after: string, editInside: () => void): void {
    this.insert(node.getStart(), before);
    editInside();
    this.insert(node.end, after);
  }

  apply(): string {
    return this.#text.toString();
  }
}
