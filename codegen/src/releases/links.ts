/** Records the types of the operations that a machine calls with `ref`: see `protocol/links.ts` in Decoraft. */
import {
  type Fingerprint,
  hashLinkedOperation,
  type Operation,
  operationId,
  toLinkPart,
  UNKNOWN_LINK,
} from 'decoraft/internal/protocol';
import { join } from 'pathe';
import type { CurrentClass, LockedClass, LockedOperation } from '../lock/lock.js';
import type { LinkModel } from '../model.js';

/** A class of the project. It lacks `model` if this run has not read its source file. */
type KnownClass = LockedClass & Partial<Pick<CurrentClass, 'model'>>;

/**
 * @param classes All machines and services of the project.
 * @param root The folder to which their paths are relative.
 */
export function hashLinks(
  links: readonly LinkModel[],
  classes: readonly KnownClass[],
  root: string,
): Fingerprint {
  const parts = links.flatMap((link) => {
    const known = findReceivers(link, classes, root).flatMap((receiver) => hashOperations(link, receiver));
    return known.length > 0 ? known : [[toLinkPart(link), UNKNOWN_LINK] as const];
  });
  return Object.fromEntries(parts.toSorted(([one], [other]) => (one < other ? -1 : 1)));
}

/** Returns the class that a link names, and its subclasses: a node may register any of them. */
function findReceivers(link: LinkModel, classes: readonly KnownClass[], root: string): readonly KnownClass[] {
  const namesakes = classes.filter(({ kind, name }) => kind === 'machine' && name === link.receiver);
  const named = namesakes.find(({ source }) => join(root, source) === link.receiverPath) ?? namesakes[0];
  return classes.filter(
    (each) =>
      each === named || (each.model?.kind === 'machine' && each.model.ancestors.includes(link.receiver)),
  );
}

function hashOperations(link: LinkModel, { name, operations, types }: KnownClass) {
  const isCalled = ({ id, kind }: LockedOperation): boolean =>
    link.method === UNKNOWN_LINK ? kind !== 'sub' : id === operationId(link.method);
  return operations.filter(isCalled).map((operation) => {
    const part = toLinkPart({ ...link, receiver: name, method: operation.names[0] ?? operation.name });
    return [part, hashLinkedOperation(operation as Operation, types)] as const;
  });
}
