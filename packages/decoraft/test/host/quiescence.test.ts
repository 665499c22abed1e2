import { describe, expect, it } from 'vitest';
import { IncomingQuiescence, OutgoingQuiescence } from '../../src/host/peers/quiescence.js';
import type { QuiescenceEntry } from '../../src/host/peers/raft-messages.js';
import type { Index, NodeId, Term } from '../../src/raft/index.js';

const at = { leader: 'a' as NodeId, term: 1 as Term, lastIndex: 1 as Index };
const createEntry = (service: number): QuiescenceEntry => ({
  service,
  cluster: 1,
  disk: 1,
  to: 'b' as NodeId,
  at,
});
const newList = (): OutgoingQuiescence => new OutgoingQuiescence(0, 'host-a:1');
const newNeighbour = (): IncomingQuiescence =>
  new IncomingQuiescence({ incarnation: 1, senderAddress: 'host-a:1', to: 'host-b:1', version: 0 }, 0);
const always = (): boolean => true;
const NONE: ReadonlySet<number> = new Set();

describe('the list of quiescent groups', () => {
  it('is sent until its version is acknowledged, and again after a change', () => {
    const list = newList();
    expect(list.hasEnded).toBe(true);
    list.add(createEntry(7), 1);
    expect(list.changedEntries).toEqual([createEntry(7)]);
    expect(list.answered(1, NONE)).toEqual({ agreed: [7], refused: [] });
    expect(list.changedEntries).toBeUndefined();
    expect(list.answered(1, NONE)).toEqual({ agreed: [], refused: [] });
    list.remove(7, 2);
    expect(list.changedEntries).toEqual([]);
    expect(list.hasEnded).toBe(false);
    list.answered(2, NONE);
    expect(list.hasEnded).toBe(true);
  });

  it('is only agreed to up to the version in the answer', () => {
    const list = newList();
    list.add(createEntry(7), 1);
    list.add(createEntry(8), 2);
    expect(list.answered(1, new Set([8]))).toEqual({ agreed: [7], refused: [] });
    expect([list.isAgreed(7), list.isAgreed(8)]).toEqual([true, false]);
    expect(list.answered(2, new Set([7]))).toEqual({ agreed: [8], refused: [7] });
  });

  it('ignores answers to versions that were never sent', () => {
    const list = newList();
    list.add(createEntry(7), 1);
    expect(list.answered(2, NONE)).toEqual({ agreed: [], refused: [] });
    expect(list.isAgreed(7)).toBe(false);
    expect(list.changedEntries).toEqual([createEntry(7)]);
  });

  it('is sent again to a recipient that has lost it', () => {
    const list = newList();
    list.add(createEntry(7), 3);
    list.answered(3, NONE);
    expect(list.answered(0, NONE)).toEqual({ agreed: [], refused: [] });
    expect(list.changedEntries).toEqual([createEntry(7)]);
  });
});

describe('the list of another server', () => {
  it('reports groups that the newest version no longer has', () => {
    const neighbour = newNeighbour();
    expect(
      neighbour.replace(1, [createEntry(7), createEntry(8), createEntry(9)], ({ service }) => service !== 9),
    ).toEqual([]);
    expect([neighbour.quiescent, neighbour.refused]).toEqual([[7, 8], [9]]);
    expect(neighbour.replace(2, [createEntry(8)], always)).toEqual([7]);
    expect([neighbour.version, neighbour.quiescent, neighbour.refused]).toEqual([2, [8], []]);
  });

  it('ignores outdated versions', () => {
    const neighbour = newNeighbour();
    neighbour.replace(2, [createEntry(7)], always);
    expect(neighbour.replace(1, [], always)).toEqual([]);
    expect(neighbour.replace(2, [], always)).toEqual([]);
    expect(neighbour.quiescent).toEqual([7]);
  });

  it('refuses a group that has woken on this server', () => {
    const neighbour = newNeighbour();
    neighbour.replace(1, [createEntry(7)], always);
    neighbour.markAwake(7);
    neighbour.markAwake(8);
    expect([neighbour.quiescent, neighbour.refused]).toEqual([[], [7]]);
  });
});
