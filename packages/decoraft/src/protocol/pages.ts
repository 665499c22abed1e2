/**
 * The pages of tables and of indexes over entities. A cursor is a position in the order of a list, not a row: it
 * stays valid when its row is deleted. One cursor ends a page (`through`) and starts the following one (`after`).
 */
import { DecoraftError, getDetail, type PageRequest, type RowKey } from '../base/index.js';

/** A page ends with the item that reaches this size, even before its limit. */
export const MAX_PAGE_BYTES = 1_000_000;
/** Enough for the longest key of an index, followed by the longest key of a row or entity. */
const MAX_CURSOR_LENGTH = 5_000;
const BASE64 = /^[A-Za-z\d+/]+={0,2}$/;

/** @param order Identifies the table or index, so that the cursors of other ones are refused. */
export function formatCursor(order: string, position: RowKey): string {
  return btoa(order + position);
}

/**
 * Returns the positions in the cursors of a request.
 *
 * @throws DecoraftError `InvalidArgument` with `data.isInvalidCursor`.
 */
export function parseCursors(
  order: string,
  { after, through }: PageRequest,
  place: string,
): { readonly after: RowKey | undefined; readonly through: RowKey | undefined } {
  return { after: parseCursor(order, after, place), through: parseCursor(order, through, place) };
}

/** Whether a call has failed in {@link parseCursors}. The error of a table arrives within the rejection of its query. */
export function isInvalidCursor(thrown: unknown): boolean {
  return (getDetail(thrown, 'isInvalidCursor') ?? Object(getDetail(thrown, 'data')).isInvalidCursor) === true;
}

function parseCursor(order: string, cursor: unknown, place: string): RowKey | undefined {
  if (cursor === undefined) return undefined;
  const isReadable =
    typeof cursor === 'string' &&
    cursor.length <= MAX_CURSOR_LENGTH &&
    cursor.length % 4 === 0 &&
    BASE64.test(cursor);
  if (isReadable && atob(cursor).startsWith(order)) return atob(cursor).slice(order.length);
  const problem = 'after or through is not the `next` of a page, or a release has changed the index since';
  throw new DecoraftError('InvalidArgument', `${place}: ${problem}; start at the first page`, {
    data: { isInvalidCursor: true },
  });
}
