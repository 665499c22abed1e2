/**
 * The pages of tables and of indexes over entities. One cursor ends a page (`through`) and starts the following one
 * (`after`). Only nodes can create and read cursors: see `state-machine/store/cursors.ts`.
 */
import { getDetail } from '../base/index.js';

/** A page ends with the item that reaches this size, even before its limit. */
export const MAX_PAGE_BYTES = 1_000_000;

/** The last entry that a page has looked at. */
export interface PageEnd {
  /** A text with one byte per character, which sorts like the entries. */
  readonly position: string;
  readonly cursor: string;
}

/** Whether a node has refused a cursor. The error of a table arrives within the rejection of its query. */
export function isInvalidCursor(thrown: unknown): boolean {
  return (getDetail(thrown, 'isInvalidCursor') ?? Object(getDetail(thrown, 'data')).isInvalidCursor) === true;
}
