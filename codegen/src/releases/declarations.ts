/** Records the operations that a machine calls with `ref`: see `protocol/links.ts` in Decoraft. */
import { type Fingerprint, type Link, toLinkPart } from 'decoraft/internal/protocol';
import type { NamedClass } from '../model.js';

/** A link also leads to the subclasses of its receiver among `classes`, because a node may register any of them. */
export function toLinkParts(links: readonly Link[], classes: readonly NamedClass[]): Fingerprint {
  const parts = links.flatMap((link) => {
    const subclasses = classes.filter(
      (each) => each.kind === 'machine' && each.ancestors.includes(link.receiver),
    );
    return [link, ...subclasses.map(({ name }) => ({ ...link, receiver: name }))].map(toLinkPart);
  });
  return Object.fromEntries(parts.toSorted().map((part) => [part, 'true']));
}
