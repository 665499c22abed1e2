import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { WaitQueue, type WaitQueueEntry } from '../../../src/toolkit/base/index.js';

describe('a wait queue', () => {
  it('has the same first item as a list after any removals', async () => {
    const step = fc.oneof(fc.constant('join' as const), fc.nat());
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const line = new WaitQueue<number>();
        const all: WaitQueueEntry<number>[] = [];
        let naive: WaitQueueEntry<number>[] = [];
        for (const [index, chosen] of steps.entries()) {
          if (chosen === 'join') {
            const place = line.add(index);
            all.push(place);
            naive.push(place);
          } else {
            // Any entry ever added, so that some are removed twice.
            const place = all[chosen % all.length];
            if (place) line.remove(place);
            naive = naive.filter((other) => other !== place);
          }
          expect(line.first).toBe(naive[0]?.item);
        }
      }),
    );
  });
});
