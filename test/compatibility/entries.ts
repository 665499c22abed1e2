import { openSource, select } from 'decoraft/internal/features/replay';
import { decodeTimestampedProposal } from 'decoraft/internal/protocol';
import { GROUPS } from './deployment.js';
import { SECRET } from './project.js';

/**
 * Describes the leaders' entries in a backup or a data directory. The set has each kind, such as `repair.entity`, and each
 * property of a kind, such as `repair.entity: rows`.
 */
export async function listEntryShapes(
  from: string,
  { afterLastSnapshot = false } = {},
): Promise<ReadonlySet<string>> {
  const source = await openSource(from, { key: SECRET });
  const shapes = new Set<string>();
  for (const group of GROUPS) {
    const { chain } = (await select(source, { group })).position;
    const start = chain.starts.at(afterLastSnapshot ? -1 : 0)!;
    for await (const entries of chain.entries(start.index + 1, chain.end.index)) {
      for (const entry of entries) {
        if (entry.kind !== 'normal' || entry.data.length === 0) continue;
        const { kind, ...properties } = decodeTimestampedProposal(entry.data).proposal;
        // Clients propose these. Their optional parts depend on the timing.
        if ('origin' in properties || kind === 'open-session' || kind === 'close-session') continue;
        shapes.add(kind);
        for (const [name, value] of Object.entries(properties))
          if (value !== undefined) shapes.add(`${kind}: ${name}`);
      }
    }
  }
  return shapes;
}
