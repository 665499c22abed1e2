/** Records the types of the operations that a machine calls with `ref`: see `protocol/links.ts` in Decoraft. */
import {
  type Fingerprint,
  hashLinkedOperation,
  type Operation,
  operationId,
  toLinkPart,
  UNKNOWN_LINK,
} from 'decoraft/internal/protocol';
import { join } from 'node:path/posix';
import type { LockedClass } from '../lock/lock.js';
import type { LinkModel } from '../model.js';

/**
 * @param classes All that the project has. A receiver may lack there, for example if it is a base class.
 * @param root The folder that their paths start from.
 */
export function hashLinks(
  links: readonly LinkModel[],
  classes: readonly LockedClass[],
  root: string,
): Fingerprint {
  const parts = links.flatMap((link): (readonly [string, string])[] => {
    const namesakes = classes.filter(({ kind, name }) => kind === 'machine' && name === link.receiver);
    const receiver = namesakes.find(({ source }) => join(root, source) === link.receiverPath) ?? namesakes[0];
    const isCalled = ({ id, kind }: Pick<Operation, 'id'> & { readonly kind: string }): boolean =>
      link.method === UNKNOWN_LINK ? kind !== 'sub' : id === operationId(link.method);
    const operations = receiver?.operations.filter(isCalled) ?? [];
    if (operations.length === 0) return [[toLinkPart(link), UNKNOWN_LINK]];
    return operations.map((operation) => [
      toLinkPart({ ...link, method: operation.names[0] ?? operation.name }),
      hashLinkedOperation(operation as Operation, receiver!.types),
    ]);
  });
  return Object.fromEntries(parts.toSorted(([one], [other]) => (one < other ? -1 : 1)));
}
