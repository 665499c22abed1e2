import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { SequenceMap } from '../../../src/toolkit/base/index.js';

it('a SequenceMap behaves like a Map with sorted keys', { tags: 'slow' }, async () => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(12)), { minLength: 60 });
  await fc.assert(
    fc.property(steps, (changes) => {
      const [map, model] = [new SequenceMap<object>(), new Map<number, object>()];
      for (const [step, [isAdded, key]] of changes.entries()) {
        expect(isAdded ? map.get(key) : map.take(key)).toEqual(model.get(key));
        if (isAdded) for (const each of [map, model]) each.set(key, { step });
        else model.delete(key);
        const sorted = [...model].toSorted(([left], [right]) => left - right);
        expect([[...map], map.size, map.firstKey]).toEqual([sorted, model.size, Math.min(...model.keys())]);
      }
    }),
  );
});
