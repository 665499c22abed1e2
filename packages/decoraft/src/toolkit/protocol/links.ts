/**
 * A *link* is an operation of another class that a machine calls with `ref`. The generator records each link in the
 * fingerprint of the caller. Splits, repairs and the check of roles depend on which classes reach each other.
 */
import { UNIQUE_PART } from './indexes.js';
import { hasPartitions, isLocalIndex } from './partitions.js';
import type { Code, OperationTable } from './schema.js';

/** Stands for a class or a method that the generator could not determine. */
export const UNKNOWN_LINK = '*';

const LINK_PART = /^(calls|reads) (.*)\.([^.]*)$/;

export interface Link {
  /** Whether a command, a hook or the access rule makes the call, so that it can affect the state. */
  readonly isLogged: boolean;
  /** The name of the class. */
  readonly receiver: string;
  /** The first name of the operation. */
  readonly method: string;
}

type Linked = Pick<OperationTable, 'code'>;

/** Names the part of a fingerprint for a link. */
export function toLinkPart({ isLogged, method, receiver }: Link): string {
  return `${isLogged ? 'calls' : 'reads'} ${receiver}.${method}`;
}

const linksByCode = new WeakMap<Code, readonly Link[]>();

export function listLinks({ code }: Linked): readonly Link[] {
  if (!code) return [];
  const known = linksByCode.get(code);
  if (known) return known;
  const links = Object.keys(code.fingerprint).flatMap((part): Link[] => {
    const [, verb, receiver = '', method = ''] = LINK_PART.exec(part) ?? [];
    return verb ? [{ isLogged: verb === 'calls', receiver, method }] : [];
  });
  linksByCode.set(code, links);
  return links;
}

/**
 * Returns the reason why a class needs all entities of its group in one log, and the remedy. The text follows the name
 * of the machine. Returns `undefined` if the class works in a split group.
 */
export function findSplitObstacle(table: Linked): string | undefined {
  const [link] = listLinks(table);
  const index = listUniqueIndexes(table).find((name) => !isLocalIndex(table, name));
  const problem = 'which needs all entities in one group';
  const remedy = 'declare `static readonly partitioned = true` in its class, as the guide Grow describes';
  if (link && !hasPartitions(table))
    return `reaches ${link.receiver} with ref(), ${problem}; ${remedy}, or send messages instead`;
  if (!index) return undefined;
  const toLocal = hasPartitions(table) ? 'make it unique only within each partition' : remedy;
  return `has the unique index ${index}, ${problem}; ${toLocal}, or make the unique value the key of an entity`;
}

/** Returns the names of the unique indexes over the entities of a class. */
export function listUniqueIndexes({ code }: Linked): readonly string[] {
  const parts = Object.keys(code?.fingerprint ?? {}).filter((part) => part.startsWith(UNIQUE_PART));
  return parts.map((part) => part.slice(UNIQUE_PART.length));
}
