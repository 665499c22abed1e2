import { expect, it } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import type { LogChange } from '../../../src/toolkit/storage/log/log-change.js';
import { LogIndex, type SegmentIndex } from '../../../src/toolkit/storage/log/log-index.js';
import { decodeBody, decodeSegmentIndex, encodeSeal } from '../../../src/toolkit/storage/log/record.js';
import { at, entries } from './support/entries.js';
import { metadata } from './support/snapshots.js';

/** A simple model: a map from each entry to its segment. */
class Twin {
  #getSegment = new Map<number, number>();
  #segment = 0;
  last = 0;
  beginning = 0;

  begin(sequence: number): void {
    this.#segment = sequence;
  }

  recordChange({ beginning, entries: written }: LogChange): void {
    if (beginning) {
      this.beginning = beginning.index;
      this.#forget((index) => !beginning.keepsEntries || index <= beginning.index);
      if (!beginning.keepsEntries) this.last = beginning.index;
    }
    const first = written[0]?.index ?? Infinity;
    this.#forget((index) => index >= first);
    for (const { index } of written) this.#getSegment.set(index, this.#segment);
    this.last = written.at(-1)?.index ?? this.last;
  }

  getSegment(index: number): number | undefined {
    return this.#getSegment.get(index);
  }

  oldest(): number | undefined {
    return this.#getSegment.size === 0 ? undefined : Math.min(...this.#getSegment.values());
  }

  #forget(isDead: (index: number) => boolean): void {
    for (const index of this.#getSegment.keys()) if (isDead(index)) this.#getSegment.delete(index);
  }
}

it('the oldest live segment matches the model', { tags: 'sampled' }, () => {
  const random = seededRandom(5);
  const upTo = (limit: number): number => Math.floor(random() * (limit + 1));
  for (let run = 0; run < scaled(300); run++) {
    const live = new LogIndex();
    const twin = new Twin();
    let sequence = 0;
    for (let step = 0; step < 60; step++) {
      if (step === 0 || random() < 0.3) {
        sequence++;
        live.begin(sequence);
        twin.begin(sequence);
      }
      const change = changeAfter(twin, upTo);
      live.recordChange(change, step * 100);
      twin.recordChange(change);
      expect(live.oldest()).toBe(twin.oldest());
      for (let index = 1; index <= twin.last + 2; index++) {
        expect(live.locate(index)?.sequence).toBe(twin.getSegment(index));
      }
    }
  }
});

it('an index built from seals equals one built from all records', () => {
  const random = seededRandom(6);
  const upTo = (limit: number): number => Math.floor(random() * (limit + 1));
  for (let run = 0; run < scaled(200); run++) {
    const [live, sealed, twin] = [new LogIndex(), new LogIndex(), new Twin()];
    for (let sequence = 1; sequence <= 6; sequence++) {
      live.begin(sequence);
      twin.begin(sequence);
      for (let step = upTo(8); step >= 0; step--) {
        const change = changeAfter(twin, upTo);
        live.recordChange(change, 64 + (8 - step) * 30_000);
        twin.recordChange(change);
      }
      sealed.addSegment(throughItsSeal(live.current));
      expect(sealed.oldest()).toBe(live.oldest());
      expect(sealed.lastIndex).toBe(live.lastIndex);
      for (let index = 1; index <= twin.last + 1; index++)
        expect(describeEntry(sealed, index)).toBe(describeEntry(live, index));
      expect(sealed.getTermsAfter(twin.beginning)?.runs).toEqual(live.getTermsAfter(twin.beginning)?.runs);
    }
  }
});

function throughItsSeal(summary: SegmentIndex | undefined): SegmentIndex {
  if (!summary) throw new Error('there is a segment');
  const [item] = decodeBody(encodeSeal(summary));
  if (item?.kind !== 'seal' || !item.content) throw new Error('a seal says what it seals');
  return decodeSegmentIndex(item.content, summary.sequence, 1_000_000);
}

function describeEntry(log: LogIndex, index: number): string {
  const place = log.locate(index);
  return place
    ? `${place.sequence}@${place.position}<${place.until}:${place.terms.termAt(index)}`
    : 'nowhere';
}

function changeAfter({ beginning, last }: Twin, upTo: (limit: number) => number): LogChange {
  switch (upTo(5)) {
    case 0: {
      const index = beginning + upTo(last - beginning);
      return { beginning: { index: at(index), term: metadata(0, 1).term, keepsEntries: true }, entries: [] };
    }
    case 1: {
      const index = beginning + upTo(last - beginning + 3);
      const following = entries(index + 1, index + upTo(2), 1);
      return {
        beginning: { index: at(index), term: metadata(0, 1).term, keepsEntries: false },
        entries: following,
      };
    }
    default: {
      const first = last + 1 - (upTo(3) === 0 ? upTo(last - beginning) : 0);
      return { entries: entries(first, first + upTo(3) - 1, 1) };
    }
  }
}
