/**
 * Checks the options with which a caller selects rows, keys or messages. Elsewhere, an option that is `undefined`
 * counts as omitted. An omitted filter selects everything, so here a failed lookup or a misspelt name would
 * make a caller show or delete data that it never meant.
 */
import { DecoraftError } from './errors.js';
import { isObject } from './values.js';

/** The names of all options of a selection. */
export interface SelectionOptions {
  /** The options that narrow the selection. They must have a value if they are present. */
  readonly filters: readonly string[];
  /** The options that may be `undefined`, such as the cursor of a first page. */
  readonly others: readonly string[];
}

/**
 * Refuses unknown options, and filters that are `undefined`. Does not check the other values.
 *
 * @param place Starts the message: the function, table or index that takes the selection.
 * @throws DecoraftError `InvalidArgument`
 */
export function checkSelection(
  place: string,
  selection: unknown,
  { filters, others }: SelectionOptions,
): void {
  const refuse = (problem: string): never => {
    throw new DecoraftError(
      'InvalidArgument',
      `${place}: ${problem}; use ${[...filters, ...others].join(', ')}`,
    );
  };
  if (!isObject(selection)) return refuse(`the options must be an object, got ${String(selection)}`);
  for (const name in selection)
    if (!filters.includes(name) && !others.includes(name)) refuse(`unknown option ${name}`);
  checkFilters(place, selection, filters);
}

/** The second half of {@link checkSelection}, for options whose names `parseOptions` has checked. */
export function checkFilters(place: string, selection: object, filters: readonly string[]): void {
  for (const name of filters) {
    if (!(name in selection) || Reflect.get(selection, name) !== undefined) continue;
    throw new DecoraftError(
      'InvalidArgument',
      `${place}: ${name} is undefined; pass a value, or omit the option to select without it`,
    );
  }
}
