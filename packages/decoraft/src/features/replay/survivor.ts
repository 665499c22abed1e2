import { decodeTimestampedProposal, isSplitProposal, type Lane } from '../../toolkit/protocol/index.js';
import { findLagging, type Relations } from './cut.js';
import type { Chain } from './history.js';
import { readHead, toRelations } from './relations.js';
import type { Source } from './sources.js';

/**
 * Returns the reason why the logs of a data directory may not end in a consistent cut. Runs no machines, so it
 * also reports items that were only in flight.
 */
export async function findMisfit(source: Source): Promise<string | undefined> {
  const ends = new Map<string, Relations>();
  for (const group of source.groups)
    for (const { chains } of (await source.readHistories(group)).histories)
      ends.set(group, await estimateEnd(chains[0]!));
  for (const [group, { links }] of ends) {
    const missing = links.find((link) => !ends.has(link.group));
    if (missing) return `the part ${missing.group} is missing; copy its folder from another node`;
    const lagging = findLagging(ends, group);
    if (lagging) return `${group} may be ahead of ${lagging}`;
  }
  return undefined;
}

/** Counts a delivered part as received, and only a confirmed part as sent. */
async function estimateEnd(chain: Chain): Promise<Relations> {
  const start = chain.starts.at(-1)!;
  const known = toRelations((await readHead(start))?.split);
  const links = [...known.links];
  function getLink(group: string, lane: Lane): Relations['links'][number] {
    const found = links.find((link) => link.group === group && link.lane === lane);
    if (!found) links.push({ group, lane, received: 0, confirmed: 0 });
    return found ?? links.at(-1)!;
  }
  for await (const entries of chain.entries(start.index + 1, chain.end.index)) {
    for (const { data, kind } of entries) {
      if (kind !== 'normal' || data.length === 0) continue;
      const { proposal } = decodeTimestampedProposal(data);
      if (!isSplitProposal(proposal)) continue;
      if (proposal.kind === 'split.start') getLink(proposal.group, 'state');
      if (proposal.kind === 'split.start') continue;
      const link = getLink(proposal.group, proposal.lane);
      if (proposal.kind === 'split.confirm') link.confirmed = Math.max(link.confirmed, proposal.through);
      else link.received = Math.max(link.received, proposal.parts.at(-1)?.number ?? 0);
    }
  }
  return {
    ...known,
    links,
    lastNumber: Math.max(known.lastNumber, ...links.map(({ confirmed }) => confirmed)),
  };
}
