/**
 * A *link* is an operation of another class that a machine calls with `ref`. The generator records each link in the
 * fingerprint of the caller, with a hash of the operation's types. So a change of those types gives the caller a new
 * release too, and the group can tell whether two releases fit together.
 */
import { contractHash } from './contract.js';
import { takesEntityKey } from './entities.js';
import { UNIQUE_PART } from './indexes.js';
import { hasPartitions, isLocalIndex } from './partitions.js';
import type { Code, NamedTypes, Operation, OperationTable } from './schema.js';
import { operationId } from './ids.js';

/** Stands for a method or a hash that the generator could not determine. */
export const UNKNOWN_LINK = '*';

const LINK_PART = /^(calls|reads) (.*)\.([^.]*)$/;

export interface Link {
  /** Whether a command, a hook or the access rule makes the call, so that it can affect the state. */
  readonly isLogged: boolean;
  /** The name of the class. */
  readonly receiver: string;
  /** The first name of the operation. */
  readonly method: string;
  /** See {@link hashLinkedOperation}. */
  readonly hash: string;
}

type Linked = Pick<OperationTable, 'code'>;

/** Names the part of a fingerprint for a link. */
export function toLinkPart({ isLogged, method, receiver }: Omit<Link, 'hash'>): string {
  return `${isLogged ? 'calls' : 'reads'} ${receiver}.${method}`;
}

const linksByCode = new WeakMap<Code, readonly Link[]>();

export function listLinks({ code }: Linked): readonly Link[] {
  if (!code) return [];
  const known = linksByCode.get(code);
  if (known) return known;
  const links = Object.entries(code.fingerprint).flatMap(([part, hash]): Link[] => {
    const [, verb, receiver = '', method = ''] = LINK_PART.exec(part) ?? [];
    return verb ? [{ isLogged: verb === 'calls', receiver, method, hash }] : [];
  });
  linksByCode.set(code, links);
  return links;
}

/** Hashes the types of the arguments and of the result, without the key of the entity. */
export function hashLinkedOperation(operation: Operation, types: NamedTypes): string {
  const parameters = operation.parameters.slice(takesEntityKey(operation) ? 1 : 0);
  return `${operation.kind} ${contractHash({ ...operation, parameters }, types)}`;
}

/** Returns a link of `caller` to an operation that `receiver` lacks, or has with other types. */
export function findBrokenLink(
  caller: Linked,
  receiver: Pick<OperationTable, 'machine' | 'types'> & {
    readonly operations: ReadonlyMap<number, Operation>;
  },
): Link | undefined {
  return listLinks(caller).find((link) => {
    if (link.receiver !== receiver.machine || link.hash === UNKNOWN_LINK) return false;
    const operation = receiver.operations.get(operationId(link.method));
    return !operation || hashLinkedOperation(operation, receiver.types) !== link.hash;
  });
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
